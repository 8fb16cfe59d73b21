import { describeQueue, isRejection, queueKey, subscribeQueues } from '../../client/index.ts'
import { groupBy, reasonOf } from '../../platform/index.ts'
import {
  type ConsumerRunningInfo,
  diffOf,
  OffsetMovedEvent,
  type OffsetWrapper,
  type QueueTable,
  RETRY_PREFIX,
  ResponseCode,
  SystemTopic
} from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { omitUnrouted } from '../cli/reach.ts'
import { inRounds } from '../cli/rounds.ts'
import { pullsOf } from '../messages/printCommands.ts'
import { fieldsText, textOf, timeWithMillis } from '../text/format.ts'
import { problemText, type QueueProblem, queueProblems } from '../text/runningInfoText.ts'
import { haveSameSubscriptions, runningInfoOf } from './consumerStatusCommand.ts'
import { brokerOf, connectionOf } from './groupCommands.ts'
import { progressOf } from './progressCommand.ts'

const ROUND_SECONDS = 60
const RULE = '='.repeat(41)

type Finding =
  | { type: 'beginRound' | 'endRound' }
  | {
      type: 'lag'
      group: string
      topic: string
      total: number
      maxOfQueue: number
      delayMs: number
    }
  | { type: 'subscriptionsDiffer'; group: string }
  | { type: 'blocked'; group: string; clientId: string; problems: QueueProblem[] }
  | ({ type: 'offsetMoved'; eventTimestamp: number } & ReturnType<typeof OffsetMovedEvent.decode>)

/** Prints the lines that RocketMQ's tool writes to its client log. */
export const startMonitoring = command({
  name: 'startMonitoring',
  description:
    'Report lag and problems of all connected consumer groups every minute, until Ctrl-C',
  example: '-n 127.0.0.1:9876',
  options: {},
  async *run(context) {
    const nextEventOffsets = new Map<string, number>()
    const rounds = inRounds(context, ROUND_SECONDS, () => round(context, nextEventOffsets))
    for await (const finding of rounds)
      yield { timestamp: Math.floor(context.platform.clock.wallMs()), ...finding }
  },
  isEndless: () => true,
  text: finding => `${timeWithMillis(finding.timestamp)} [MONITOR] ${findingText(finding)}\n`
})

function findingText(finding: Finding): string {
  const notice = ' [NOTIFY] reportConsumerRunningInfo: ConsumerGroup:'
  switch (finding.type) {
    case 'beginRound':
    case 'endRound':
      return `${RULE}${finding.type}`
    case 'lag':
      return `reportUndoneMsgs: UndoneMsgs [consumerGroup=${finding.group}, topic=${finding.topic}, undoneMsgsTotal=${finding.total}, undoneMsgsSingleMQ=${finding.maxOfQueue}, undoneMsgsDelayTimeMills=${finding.delayMs}]`
    case 'subscriptionsDiffer':
      return `${notice} ${finding.group}, Subscription different`
    case 'blocked':
      return `${notice} ${finding.group}, ClientId: ${finding.clientId}, ${textOf(finding.problems, problemText).trimEnd()}`
    case 'offsetMoved':
      return `reportDeleteMsgsEvent: DeleteMsgsEvent [offsetMovedEvent=OffsetMovedEvent [consumerGroup=${finding.consumerGroup}, messageQueue=${describeQueue(finding.messageQueue)}, ${fieldsText(finding, 'offsetRequest', 'offsetNew')}], eventTimestamp=${finding.eventTimestamp}]`
  }
}

async function* round(context: CommandContext, read: Map<string, number>): AsyncGenerator<Finding> {
  await omitUnrouted(context, null)
  const topics = await context.admin.nameServers.topics()
  yield { type: 'beginRound' }
  yield* attempt(context, SystemTopic.OFFSET_MOVED, movedOffsets(context, read))
  for (const topic of topics.filter(name => name.startsWith(RETRY_PREFIX))) {
    const group = topic.slice(RETRY_PREFIX.length)
    yield* attempt(context, group, checkGroup(context, group))
  }
  yield { type: 'endRound' }
}

/** Reports a failure and continues with the other groups. */
async function* attempt(context: CommandContext, what: string, findings: AsyncIterable<Finding>) {
  try {
    yield* findings
  } catch (error) {
    // No member is connected, or the group was deleted after the list was fetched.
    if (isRejection(error, ResponseCode.CONSUMER_NOT_ONLINE)) return
    if (isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) return
    context.warn(`${what}: ${reasonOf(error)}`)
  }
}

async function* checkGroup(context: CommandContext, group: string): AsyncGenerator<Finding> {
  const { connectionSet } = await connectionOf(context, group, null)
  const byTopic = groupBy((await progressOf(context, group, null)).table, ([{ topic }]) => topic)
  for (const [topic, table] of byTopic) {
    const undone = table.map(([, offset]) => Math.max(0, diffOf(offset)))
    const delaysMs = await Promise.all(table.map(row => delayMsOf(context, row)))
    const total = undone.reduce((sum, count) => sum + count, 0)
    const [maxOfQueue, delayMs] = [Math.max(...undone), Math.max(...delaysMs)]
    yield { type: 'lag', group, topic, total, maxOfQueue, delayMs }
  }
  yield* checkMembers(context, group, connectionSet)
}

/** Returns the time between the last consumed and the newest message, ms; 0 if unknown. */
async function delayMsOf(
  context: CommandContext,
  [queue, offset]: QueueTable<OffsetWrapper>[number]
): Promise<number> {
  if (diffOf(offset) <= 0 || offset.lastTimestamp <= 0) return 0
  const { messages } = context.admin
  // `brokerOffset` excludes gaps (R-F5), so it may not be the end of the queue.
  const pulled = await messages
    .maxOffset(queue)
    .then(end => messages.pull(queue, end - 1, { maxMessages: 1 }))
    .catch(() => null) // the topic may have been deleted
  const newest = pulled?.messages[0]
  return newest === undefined ? 0 : Math.max(0, newest.storeTimestamp - offset.lastTimestamp)
}

async function* checkMembers(
  context: CommandContext,
  group: string,
  members: readonly { clientId: string }[]
): AsyncGenerator<Finding> {
  const broker = await brokerOf(context, group)
  const found = new Map<string, ConsumerRunningInfo>()
  for (const { clientId } of members) {
    // Not every client supports this request.
    const info = await runningInfoOf(context, broker, group, clientId).catch(() => null)
    if (info !== null) found.set(clientId, info)
  }
  if (found.size === 0) return
  const nowMs = context.platform.clock.wallMs()
  if (!haveSameSubscriptions(found, nowMs)) yield { type: 'subscriptionsDiffer', group }
  for (const [clientId, info] of found) {
    const problems = queueProblems(clientId, info, nowMs)
    if (problems.length > 0) yield { type: 'blocked', group, clientId, problems }
  }
}

/**
 * Reports consumers that requested deleted messages, which 4.9 brokers record. `read` contains the
 * next offset of each queue.
 */
async function* movedOffsets(
  context: CommandContext,
  read: Map<string, number>
): AsyncGenerator<Finding> {
  for (const queue of subscribeQueues(await context.admin.route(SystemTopic.OFFSET_MOVED))) {
    const to = await context.admin.messages.maxOffset(queue)
    const from = read.get(queueKey(queue)) ?? to
    for await (const { messages } of pullsOf(context, queue, { from, to }))
      for (const { body, storeTimestamp: eventTimestamp } of messages)
        yield { type: 'offsetMoved', eventTimestamp, ...OffsetMovedEvent.decode(body) }
    read.set(queueKey(queue), to)
  }
}
