import { describeQueue, type MessageQueue } from '../../client/index.ts'
import { printableLines } from '../../platform/index.ts'
import type { ConsumerRunningInfo, ProcessQueueInfo } from '../../protocol/index.ts'
import { format, table, timeWithMillis } from './format.ts'

/** Idle time after which a member with pending messages counts as blocked, ms. */
const BLOCKED_MS = 60_000
const QUEUE_TITLE = '%-64s  %-32s  %-4s  %-20s%n'
const RATES = table(
  '%-64s  %14s %14s %14s %14s %18s %25s%n',
  '#Topic|#Pull RT|#Pull TPS|#Consume RT|#ConsumeOK TPS|#ConsumeFailed TPS|#ConsumeFailedMsgsInHour',
  '%-32s  %14.2f %14.2f %14.2f %14.2f %18.2f %25d%n'
)

/** Formats a consumer's running info as RocketMQ's tools do. */
export function runningInfoText(info: ConsumerRunningInfo): string {
  const { properties, subscriptionSet, mqTable, statusTable, jstack } = info
  let text = '#Consumer Properties#\n'
  for (const [name, value] of properties) text += format('%-40s: %s%n', name, value)
  text += '\n\n#Consumer Subscription#\n'
  for (const [i, { topic, classFilterMode, subString }] of subscriptionSet.entries())
    text += format(
      '%03d Topic: %-40s ClassFilter: %-8s SubExpression: %s%n',
      i + 1,
      topic,
      classFilterMode,
      subString
    )
  text += '\n\n#Consumer Offset#\n'
  text += format(QUEUE_TITLE, '#Topic', '#Broker Name', '#QID', '#Consumer Offset')
  for (const [{ topic, brokerName, queueId }, { commitOffset }] of mqTable)
    text += format('%-32s  %-32s  %-4d  %-20d%n', topic, brokerName, queueId, commitOffset)
  text += '\n\n#Consumer MQ Detail#\n'
  text += format(QUEUE_TITLE, '#Topic', '#Broker Name', '#QID', '#ProcessQueueInfo')
  for (const [{ topic, brokerName, queueId }, queue] of mqTable)
    text += format('%-64s  %-32s  %-4d  %s%n', topic, brokerName, queueId, processQueueText(queue))
  text += '\n\n#Consumer RT&TPS#\n'
  text += RATES.of([...statusTable], ([topic, each]) => [
    ...[topic, each.pullRT, each.pullTPS, each.consumeRT],
    ...[each.consumeOKTPS, each.consumeFailedTPS, each.consumeFailedMsgs]
  ])
  return jstack === undefined ? text : `${text}\n\n#Consumer jstack#\n${printableLines(jstack)}`
}

function processQueueText(queue: ProcessQueueInfo): string {
  const { lastLockTimestamp, lastPullTimestamp, lastConsumeTimestamp } = queue
  const { transactionMsgCount, locked, tryUnlockTimes, droped } = queue
  return (
    `ProcessQueueInfo [commitOffset=${queue.commitOffset}, cachedMsgMinOffset=${queue.cachedMsgMinOffset}, ` +
    `cachedMsgMaxOffset=${queue.cachedMsgMaxOffset}, cachedMsgCount=${queue.cachedMsgCount}, ` +
    `cachedMsgSizeInMiB=${queue.cachedMsgSizeInMiB}, transactionMsgMinOffset=${queue.transactionMsgMinOffset}, ` +
    `transactionMsgMaxOffset=${queue.transactionMsgMaxOffset}, transactionMsgCount=${transactionMsgCount}, ` +
    `locked=${locked}, tryUnlockTimes=${tryUnlockTimes}, lastLockTimestamp=${timeWithMillis(lastLockTimestamp)}, ` +
    `droped=${droped}, lastPullTimestamp=${timeWithMillis(lastPullTimestamp)}, ` +
    `lastConsumeTimestamp=${timeWithMillis(lastConsumeTimestamp)}]`
  )
}

/** A queue of a push consumer that makes no progress. */
export interface QueueProblem extends MessageQueue {
  readonly clientId: string
  readonly problem: 'notLocked' | 'notUnlocked' | 'blocked'
  /** Time since the last lock of an orderly consumer, else since its last message. */
  readonly idleMs: number
  readonly tryUnlockTimes: number
}

export function queueProblems(
  clientId: string,
  { properties, mqTable }: ConsumerRunningInfo,
  nowMs: number
): QueueProblem[] {
  if (properties.get('PROP_CONSUME_TYPE') !== 'CONSUME_PASSIVELY') return []
  const isOrderly = properties.get('PROP_CONSUMEORDERLY') === 'true'
  return mqTable.flatMap(([queue, state]): QueueProblem[] => {
    const { locked, droped, tryUnlockTimes, lastLockTimestamp, lastConsumeTimestamp } = state
    const idleMs = Math.round(nowMs - (isOrderly ? lastLockTimestamp : lastConsumeTimestamp))
    const found = { clientId, ...queue, idleMs, tryUnlockTimes }
    if (isOrderly && !locked) return [{ ...found, problem: 'notLocked' }]
    if (isOrderly) return droped && tryUnlockTimes > 0 ? [{ ...found, problem: 'notUnlocked' }] : []
    return idleMs > BLOCKED_MS && state.cachedMsgCount > 0 ? [{ ...found, problem: 'blocked' }] : []
  })
}

export function problemText({
  clientId,
  problem,
  idleMs,
  tryUnlockTimes,
  ...queue
}: QueueProblem): string {
  const text = {
    notLocked: `can't lock for a while, ${idleMs}ms`,
    notUnlocked: `unlock ${tryUnlockTimes} times, still failed`,
    blocked: `can't consume for a while, maybe blocked, ${idleMs}ms`
  }[problem]
  return `${clientId} ${describeQueue(queue)} ${text}\n`
}
