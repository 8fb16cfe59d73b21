/**
 * Commands that create many topics or groups from a file: a JSON list in RocketMQ's format, as
 * written by `exportMetadata`.
 */
import {
  CreateTopicListRequestBody,
  RequestCode,
  SubscriptionGroupList
} from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { readJsonText } from '../cli/input.ts'
import { required, TARGET } from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'

const FILE_NAME = { filename: required('f', 'file with a JSON list of their settings') }

export const updateTopicList = command({
  name: 'updateTopicList',
  description: 'Create or change topics from a file',
  example: '-c RaftCluster -f ./topics.json',
  options: { ...TARGET, ...FILE_NAME },
  async *run(context, { filename, ...target }) {
    const list = CreateTopicListRequestBody.decode(
      await listAs('topicConfigList', context, filename)
    )
    const code = RequestCode.UPDATE_AND_CREATE_TOPIC_LIST
    const body = CreateTopicListRequestBody.encode(list)
    yield* atEach(context, context.targets(target), async function* (brokerAddr) {
      await context.admin.caller.request(brokerAddr, code, {}, { body })
      yield { brokerAddr, topics: list.topicConfigList.map(({ topicName }) => topicName) }
    })
  },
  text: ({ brokerAddr }) => submittedText('topic', brokerAddr)
})

export const updateSubGroupList = command({
  name: 'updateSubGroupList',
  description: 'Create or change consumer groups from a file',
  example: '-c RaftCluster -f ./groups.json',
  options: { ...TARGET, ...FILE_NAME },
  async *run(context, { filename, ...target }) {
    const list = SubscriptionGroupList.decode(await listAs('groupConfigList', context, filename))
    const code = RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST
    const body = SubscriptionGroupList.encode(list)
    yield* atEach(context, context.targets(target), async function* (brokerAddr) {
      await context.admin.caller.request(brokerAddr, code, {}, { body })
      yield { brokerAddr, groups: list.groupConfigList.map(({ groupName }) => groupName) }
    })
  },
  text: ({ brokerAddr }, { clusterName }) =>
    submittedText(clusterName === null ? 'group' : 'subscription group', brokerAddr)
})

/** Encodes the file's list for the request. */
async function listAs(
  name: string,
  { platform, io }: CommandContext,
  path: string
): Promise<Buffer> {
  if (!(await platform.disk.exists(path)))
    throw new CommandError(`the file path ${path} does not exists`)
  const text = (await readJsonText(io, path)).trim()
  if (!text.startsWith('[')) throw new CommandError(`${path} is not a JSON list`)
  return Buffer.from(`{"${name}":${text}}`)
}

function submittedText(what: string, address: string): string {
  return `submit batch of ${what} config to ${address} success, please check the result later.\n`
}
