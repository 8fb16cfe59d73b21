import { describeQueue, isRejection, queueKey, subscribeQueues } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import {
  type ConsumerRunningInfo,
  OffsetMovedEvent,
  type OffsetWrapper,
  type QueueTable,
  RETRY_PREFIX,
  ResponseCode,
  SystemTopic
} from '../../protocol/index.ts'
import type { Command, CommandContext } from '../cli/command.ts'
import { inRounds } from '../cli/rounds.ts'
import { readQueue } from '../messages/printCommands.ts'
import { timeWithMillis } from '../text/format.ts'
import { processQueueProblems } from '../text/runningInfoText.ts'
import { haveSameSubscriptions, runningInfoOf } from './consumerStatusCommand.ts'
import { brokerOf, connectionOf, diffOf, progressOf } from './groupCommands.ts'

const ROUND_SECONDS = 60
const RULE = '='.repeat(41)

/** Prints the lines that RocketMQ's tool writes to its client log. */
export const startMonitoring: Command = {
  name: 'startMonitoring',
  description:
    'Report lag and problems of all connected consumer groups every minute, until Ctrl-C',
  options: [],
  async run(context) {
    const nextEventOffsets = new Map<string, number>()
    await inRounds(context, ROUND_SECONDS, async () => {
      const topics = await context.admin.nameServers.topics()
      report(context, `${RULE}beginRound`)
      const moved = SystemTopic.OFFSET_MOVED
      await attempt(context, moved, () => reportMovedOffsets(context, moved, nextEventOffsets))
      for (const topic of topics) {
        if (!topic.startsWith(RETRY_PREFIX)) continue
        const group = topic.slice(RETRY_PREFIX.length)
        await attempt(context, group, () => reportGroup(context, group))
      }
      report(context, `${RULE}endRound`)
    })
  }
}

function report(context: CommandContext, text: string): void {
  context.write(`${timeWithMillis(context.platform.clock.wallMs())} [MONITOR] ${text}\n`)
}

/** Reports a failure and continues with the other groups. */
async function attempt(
  context: CommandContext,
  what: string,
  check: () => Promise<void>
): Promise<void> {
  try {
    await check()
  } catch (error) {
    // No member is connected, or the group was deleted after the list was fetched.
    if (isRejection(error, ResponseCode.CONSUMER_NOT_ONLINE)) return
    if (isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) return
    context.warn(`${what}: ${reasonOf(error)}`)
  }
}

async function reportGroup(context: CommandContext, group: string): Promise<void> {
  const { connectionSet } = await connectionOf(context, group, null)
  await reportUndone(context, group)
  await reportMembers(
    context,
    group,
    connectionSet.map(({ clientId }) => clientId)
  )
}

async function reportUndone(context: CommandContext, group: string): Promise<void> {
  const byTopic = new Map<string, QueueTable<OffsetWrapper>>()
  for (const row of (await progressOf(context, group, null)).table) {
    const rows = byTopic.get(row[0].topic)
    if (rows === undefined) byTopic.set(row[0].topic, [row])
    else rows.push(row)
  }
  for (const [topic, table] of byTopic) {
    const undone = table.map(([, offset]) => Math.max(0, diffOf(offset)))
    const delaysMs = await Promise.all(table.map(row => delayMsOf(context, row)))
    report(
      context,
      `reportUndoneMsgs: UndoneMsgs [consumerGroup=${group}, topic=${topic}, ` +
        `undoneMsgsTotal=${undone.reduce((sum, count) => sum + count, 0)}, ` +
        `undoneMsgsSingleMQ=${Math.max(...undone)}, undoneMsgsDelayTimeMills=${Math.max(...delaysMs)}]`
    )
  }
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

async function reportMembers(
  context: CommandContext,
  group: string,
  clientIds: readonly string[]
): Promise<void> {
  const broker = await brokerOf(context, group)
  const found = new Map<string, ConsumerRunningInfo>()
  for (const clientId of clientIds) {
    // Not every client supports this request.
    const info = await runningInfoOf(context, broker, group, clientId).catch(() => null)
    if (info !== null) found.set(clientId, info)
  }
  if (found.size === 0) return
  const nowMs = context.platform.clock.wallMs()
  const notice = ` [NOTIFY] reportConsumerRunningInfo: ConsumerGroup: ${group}, `
  if (!haveSameSubscriptions(found, nowMs)) report(context, `${notice}Subscription different`)
  for (const [clientId, info] of found) {
    const problems = processQueueProblems(clientId, info, nowMs).trimEnd()
    if (problems !== '') report(context, `${notice}ClientId: ${clientId}, ${problems}`)
  }
}

/**
 * Reports consumers that requested deleted messages, which 4.9 brokers record. `read` contains the
 * next offset of each queue.
 */
async function reportMovedOffsets(
  context: CommandContext,
  topic: string,
  read: Map<string, number>
): Promise<void> {
  for (const queue of subscribeQueues(await context.admin.route(topic))) {
    const to = await context.admin.messages.maxOffset(queue)
    const from = read.get(queueKey(queue)) ?? to
    await readQueue(context, queue, { from, to }, ({ messages }) => {
      for (const { body, storeTimestamp } of messages) {
        const { consumerGroup, messageQueue, ...offsets } = OffsetMovedEvent.decode(body)
        report(
          context,
          `reportDeleteMsgsEvent: DeleteMsgsEvent [offsetMovedEvent=OffsetMovedEvent [consumerGroup=${consumerGroup}, ` +
            `messageQueue=${describeQueue(messageQueue)}, offsetRequest=${offsets.offsetRequest}, ` +
            `offsetNew=${offsets.offsetNew}], eventTimestamp=${storeTimestamp}]`
        )
      }
    })
    read.set(queueKey(queue), to)
  }
}
