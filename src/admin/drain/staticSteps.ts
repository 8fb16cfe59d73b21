/** The drain's steps for static topics. Their messages stay until they are consumed. */
import { type Debt, RequestCode, type Segment } from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { callLeader } from '../cluster/leaders.ts'
import { configsOf, leaveStaticTopic } from '../topics/staticTopicCommands.ts'
import { isConsistent, leadingSegments } from '../topics/staticTopics.ts'
import { gatewayMessages } from './gatewayMessages.ts'
import { retainedMessages } from './gatewayState.ts'
import type { ToolStep } from './pending.ts'

/** Remaps the queues that the group leads. */
export const staticQueues: ToolStep = {
  stage: 'writable',
  owed: (context, name) => debtsOf(context, name, 'queues of static topics', all => all.slice(-1)),
  async move(context, name, targets) {
    for (const { subject } of await staticQueues.owed(context, name, targets))
      for await (const _ of leaveStaticTopic(context, subject, name, { targets, drops: false }));
  }
}

/** Removes the group's segments from the queues, once it owes nothing else. */
export const staticSegments: ToolStep = {
  stage: 'fenced',
  owed: (context, name) => debtsOf(context, name, 'segments of static topics', all => all),
  async move(context, name, targets) {
    const owed = await staticSegments.owed(context, name, targets)
    if (owed.length === 0) return
    const { debts, problems } = await callLeader(context, name, address =>
      context.admin.caller.query(address, RequestCode.GET_DRAIN_STATUS)
    )
    if (debts.length + problems.length > 0) return
    for (const step of [retainedMessages, gatewayMessages])
      if ((await step.owed(context, name, targets)).some(({ count }) => count > 0)) return
    for (const { subject } of owed)
      for await (const _ of leaveStaticTopic(context, subject, name, { targets, drops: true }));
  }
}

/** Counts the group's segments among the selected ones. An interrupted change counts as one. */
async function debtsOf(
  context: CommandContext,
  name: string,
  kind: string,
  select: (segments: readonly Segment[]) => readonly Segment[]
): Promise<Debt[]> {
  const { topicQueueMappingDetailMap: mappings } = await callLeader(context, name, address =>
    context.admin.caller.query(address, RequestCode.GET_ALL_TOPIC_CONFIG)
  )
  const debts: Debt[] = []
  for (const subject of mappings?.keys() ?? []) {
    const configs = await configsOf(context, subject, callLeader)
    const own = [...leadingSegments(configs).values()]
      .flatMap(select)
      .filter(({ bname }) => bname === name)
    const count = own.length || Number(!isConsistent(configs))
    if (count > 0) debts.push({ kind, subject, count, action: 'move', reason: '' })
  }
  return debts
}
