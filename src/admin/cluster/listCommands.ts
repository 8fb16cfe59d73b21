/**
 * Commands that create many topics or groups from a file: a JSON list in RocketMQ's format, as
 * written by `exportMetadata`.
 */
import {
  CreateTopicListRequestBody,
  RequestCode,
  SubscriptionGroupList
} from '../../protocol/index.ts'
import {
  BROKER_OR_CLUSTER,
  type Command,
  type CommandContext,
  CommandError,
  required
} from '../cli/command.ts'

const file = required('f', 'filename', 'file with a JSON list of their settings')

export const updateTopicList: Command = {
  name: 'updateTopicList',
  description: 'Create or change topics from a file',
  oneOf: ['b', 'c'],
  options: [...BROKER_OR_CLUSTER, file],
  async run(context) {
    const body = CreateTopicListRequestBody.decode(await listAs('topicConfigList', context))
    await submit(
      context,
      RequestCode.UPDATE_AND_CREATE_TOPIC_LIST,
      CreateTopicListRequestBody.encode(body),
      'topic'
    )
  }
}

export const updateSubGroupList: Command = {
  name: 'updateSubGroupList',
  description: 'Create or change consumer groups from a file',
  oneOf: ['b', 'c'],
  options: [...BROKER_OR_CLUSTER, file],
  async run(context) {
    const body = SubscriptionGroupList.decode(await listAs('groupConfigList', context))
    await submit(
      context,
      RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST,
      SubscriptionGroupList.encode(body),
      context.args.has('b') ? 'group' : 'subscription group'
    )
  }
}

/** Encodes the file's list for the request. */
async function listAs(name: string, { args, platform }: CommandContext): Promise<Buffer> {
  const path = args.required('f')
  if (!(await platform.disk.exists(path)))
    throw new CommandError(`the file path ${path} does not exists`)
  const text = (await platform.disk.readFile(path)).toString('utf8').trim()
  if (!text.startsWith('[')) throw new CommandError(`${path} is not a JSON list`)
  return Buffer.from(`{"${name}":${text}}`)
}

async function submit(
  context: CommandContext,
  code: number,
  body: Buffer,
  what: string
): Promise<void> {
  for await (const address of context.targets()) {
    await context.admin.invoke(address, code, {}, body)
    context.print(
      'submit batch of %s config to %s success, please check the result later.%n',
      what,
      address
    )
  }
}
