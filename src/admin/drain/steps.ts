/** The drain's steps, and those for static topics, whose messages stay until they are consumed. */
import { type PendingItem, RequestCode, type Segment } from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { callLeader } from '../cluster/leaders.ts'
import { configsOf, leaveStaticTopic } from '../topics/staticTopicCommands.ts'
import { isConsistent, leadingSegments } from '../topics/staticTopics.ts'
import { gatewayMessages } from './gatewayMessages.ts'
import { gatewayHomes, retainedMessages } from './gatewayState.ts'
import type { ToolStep } from './pending.ts'

/** Remaps the queues that the group leads. */
const staticQueues: ToolStep = {
  stage: 'writable',
  pending: (context, name) =>
    pendingOf(context, name, 'queues of static topics', all => all.slice(-1)),
  async move(context, name, targets) {
    for (const { subject } of await staticQueues.pending(context, name, targets))
      for await (const _ of leaveStaticTopic(context, subject, name, { targets, drops: false }));
  }
}

/** Removes the group's segments from the queues, once nothing else is pending. */
const staticSegments: ToolStep = {
  stage: 'draining',
  pending: (context, name) => pendingOf(context, name, 'segments of static topics', all => all),
  async move(context, name, targets) {
    const segments = await staticSegments.pending(context, name, targets)
    if (segments.length === 0) return
    const { pending, problems } = await callLeader(context, name, address =>
      context.admin.caller.query(address, RequestCode.GET_DRAIN_STATUS)
    )
    if (pending.length + problems.length > 0) return
    for (const step of [retainedMessages, gatewayMessages])
      if ((await step.pending(context, name, targets)).some(({ count }) => count > 0)) return
    for (const { subject } of segments)
      for await (const _ of leaveStaticTopic(context, subject, name, { targets, drops: true }));
  }
}

/** In each round, these run before the broker's steps. */
export const TOOL_STEPS: readonly ToolStep[] = [
  gatewayHomes,
  staticQueues,
  retainedMessages,
  gatewayMessages,
  staticSegments
]

/** Counts the group's segments among the selected ones. An interrupted change counts as one. */
async function pendingOf(
  context: CommandContext,
  name: string,
  kind: string,
  select: (segments: readonly Segment[]) => readonly Segment[]
): Promise<PendingItem[]> {
  const { topicQueueMappingDetailMap: mappings } = await callLeader(context, name, address =>
    context.admin.caller.query(address, RequestCode.GET_ALL_TOPIC_CONFIG)
  )
  const pending: PendingItem[] = []
  for (const subject of mappings?.keys() ?? []) {
    const configs = await configsOf(context, subject, callLeader)
    const own = [...leadingSegments(configs).values()]
      .flatMap(select)
      .filter(({ bname }) => bname === name)
    const count = own.length || Number(!isConsistent(configs))
    if (count > 0) pending.push({ kind, subject, count, action: 'move', reason: '' })
  }
  return pending
}
