import { type AttributeChanges, anyAddress } from '../../client/index.ts'
import {
  GATEWAY_GROUP,
  PROTECTED_ATTRIBUTE,
  RELEASED_ATTRIBUTE,
  releasedTopics,
  withRelease
} from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { booleanOr, required, value } from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'
import { routeOrNull } from '../topics/topicQueries.ts'
import { hasGroupState } from './groupCommands.ts'

const GROUP_OPTIONS = {
  group: required('g', 'consumer group'),
  cluster: value('c', 'only this cluster')
}

export const protectBacklog = command({
  name: 'protectBacklog',
  description: "Keep a consumer group's backlog on full disks even after the group has left",
  example: '-g shipping',
  options: {
    ...GROUP_OPTIONS,
    enable: booleanOr('e', 'false ends the protection', true)
  },
  async *run(context, { group, cluster, enable }) {
    const changesOf = (released: readonly string[]): AttributeChanges => ({
      [PROTECTED_ATTRIBUTE]: String(enable),
      [RELEASED_ATTRIBUTE]: enable && released.length > 0 ? null : undefined
    })
    let hasOffsets = false
    for await (const brokerAddr of changeAttributes(context, cluster, group, changesOf)) {
      const { offsetTable } = await context.admin.offsets.consumeStats(brokerAddr, group)
      hasOffsets ||= offsetTable.length > 0
      yield { brokerAddr, group, isProtected: enable }
    }
    if (enable && !hasOffsets && group !== GATEWAY_GROUP)
      context.warn(
        `${group} has committed no offset, and is protected only once it has. Broadcasting consumers commit none.`
      )
  },
  text: ({ brokerAddr, group, isProtected }) =>
    `The backlog of ${group} is ${isProtected ? '' : 'not '}protected at ${brokerAddr}.\n`
})

export const releaseBacklog = command({
  name: 'releaseBacklog',
  description:
    "Let retention delete a consumer group's backlog in one topic, until it has caught up",
  example: '-g shipping -t Orders',
  options: { ...GROUP_OPTIONS, topic: required('t', 'topic') },
  async *run(context, { group, cluster, topic }) {
    // Light message queues and the retry topics of POP need no route.
    if (!topic.startsWith('%') && (await routeOrNull(context, topic)) === null)
      throw new CommandError(`there is no topic ${topic}`)
    const nowMs = context.platform.clock.wallMs()
    const changesOf = (released: readonly string[]): AttributeChanges => ({
      [RELEASED_ATTRIBUTE]: withRelease(released, topic, nowMs)
    })
    for await (const brokerAddr of changeAttributes(context, cluster, group, changesOf))
      yield { brokerAddr, group, topic }
  },
  text: ({ brokerAddr, group, topic }) =>
    `Retention at ${brokerAddr} may delete the messages of ${topic} that ${group} has not consumed, until the group has caught up.\n`
})

/** Changes a group at each broker group that has it or its offsets, and yields their addresses. */
async function* changeAttributes(
  context: CommandContext,
  cluster: string | null,
  groupName: string,
  changesOf: (released: readonly string[]) => AttributeChanges
): AsyncGenerator<string> {
  const { topics } = context.admin
  const addresses = (await context.groups(cluster)).map(each => anyAddress(each)!)
  let isKnown = false
  yield* atEach(context, addresses, async function* (address) {
    const present = await topics.findGroup(address, groupName)
    // The gateways' group stands for their subscribers, also where it has never pulled.
    const exists = present !== null || groupName === GATEWAY_GROUP
    if (!exists && !(await hasGroupState(context, address, groupName))) return
    isKnown = true
    const attributes = changesOf(releasedTopics(present?.attributes.get(RELEASED_ATTRIBUTE)))
    await topics.changeGroup(address, groupName, { attributes }, { present })
    yield address
  })
  if (!isKnown) throw new CommandError(`there is no consumer group ${groupName}`)
}
