import {
  decodeStoredMessage,
  dlqTopic,
  JobSummary,
  MessageProperty,
  offsetIdOf,
  PENDING_LIST_MAX,
  type PendingEntry,
  popRetryTopics,
  RETRY_REASON,
  RequestCode,
  ResponseCode,
  response,
  responseTo,
  retryTopic
} from '../../../protocol/index.ts'
import { compareTimers } from '../../../store/index.ts'
import type { Handlers } from '../../core/handler.ts'
import { Yielder } from '../../core/largeResponses.ts'
import type { DeliveryContext } from '../../features/delivery/context.ts'
import type { CancelledIndex } from './cancelledIndex.ts'
import { countDeadLetters } from './openMessages.ts'
import type { PendingIndex } from './pendingIndex.ts'

/** Maximum number of messages inspected per delay level and among timer messages. */
export const PER_SOURCE_MAX = 100_000
/** Maximum size of a listed message that is included whole, and of all of them, in bytes. */
const STORED_BYTES_MAX = 65_536
const RESPONSE_BYTES_MAX = 4 * 1_048_576

interface Listed {
  readonly position: number
  readonly dueMs: number
  /** Set if the stored message does not record them. */
  readonly failures?: number
  readonly reason?: string
}

/** GET_JOB_SUMMARY: counts a topic's messages by state, and lists pending ones. */
export const jobSummary = (
  index: PendingIndex,
  cancelled: CancelledIndex
): Handlers<DeliveryContext> => ({
  async GET_JOB_SUMMARY({ header }, _caller, broker) {
    const { topic, group = '', limit = 0, dueFromMs = 0, afterPosition = -1 } = header
    if (limit < 0 || limit > PENDING_LIST_MAX)
      return response(ResponseCode.INVALID_PARAMETER, `limit must be 0 to ${PENDING_LIST_MAX}`)
    const from = { dueMs: dueFromMs, position: afterPosition + 1 }
    const { pending, unread, isCut } = await index.scanTopic(broker, topic, PER_SOURCE_MAX, from)
    const summary = JobSummary.of({ unread, isComplete: !isCut })
    const own = pending.filter(each => each.group === group)
    const listed: Listed[] = own.filter(({ isRateLimited }) => !isRateLimited)
    summary.delayed = pending.filter(each => each.group === '').length
    if (group !== '') {
      summary.waiting = own.length - listed.length
      const mode = broker.modes.forGroup(topic, group)
      const yielder = new Yielder(broker.platform.clock)
      for (const source of mode.workerLeases ? [topic, retryTopic(group)] : [topic])
        for (const failed of (await mode.blockingRetries?.failed(source, group, yielder)) ?? []) {
          summary.waiting -= 1
          if (failed.dueMs === null) summary.dead += 1
          else listed.push({ ...failed, dueMs: failed.dueMs })
        }
      summary.retrying = listed.length
      if (limit === 0) await countQueued(summary, topic, group, cancelled, broker)
    }
    const due = listed.filter(each => compareTimers(each, from) >= 0).sort(compareTimers)
    summary.messages = await entriesOf(due.slice(0, limit), group, broker)
    return responseTo(RequestCode.GET_JOB_SUMMARY, {}, summary)
  }
})

/** Adds the messages in the topic's queues, and in the group's retry and dead letter queues. */
async function countQueued(
  summary: JobSummary,
  origin: string,
  group: string,
  cancelled: CancelledIndex,
  broker: DeliveryContext
): Promise<void> {
  const { store, modes, platform } = broker
  const { tables, queues } = store
  const yielder = new Yielder(platform.clock)
  await store.offsets.awaitApplied()
  for (const topic of sourcesOf(origin, group, broker)) {
    const committed = (queueId: number): number => queues.nextOffset({ group, topic, queueId })
    const mode = modes.forGroup(topic, group)
    const lag = await mode.lag(topic, group, yielder)
    // A group without offsets has no lag, but would start at the first message.
    const hasStarted = mode.subQueues !== undefined || tables.offsets.has(`${topic}@${group}`)
    const unconsumed = hasStarted ? lag.messages : queues.countInTopic(topic, committed)
    const open = Math.max(lag.messages, unconsumed)
    const running = await mode.running(topic, group, lag, yielder)
    const hidden = await cancelled.count(broker, topic, committed)
    summary.running += running
    summary.waiting += open - running - hidden.count
    summary.unread += hidden.unread
  }
  summary.waiting = Math.max(0, summary.waiting)
  summary.dead += (await countDeadLetters(store, dlqTopic(group), yielder)).deadLetters
}

/** Returns the topics in whose queues a group gets the messages that were sent to `origin`. */
export function sourcesOf(origin: string, group: string, { topics }: DeliveryContext): string[] {
  const all = new Set([origin, retryTopic(group), ...popRetryTopics(origin, group)])
  return [...all].filter(topic => topics.find(topic) !== undefined)
}

export async function entriesOf(
  listed: readonly Listed[],
  group: string,
  { store }: DeliveryContext
): Promise<PendingEntry[]> {
  const entries: PendingEntry[] = []
  let responseBytes = 0
  for (const { position, dueMs, failures, reason } of listed) {
    const bytes = await store.lookups.messageAtOrThrow(position)
    if (bytes === null) continue
    const message = decodeStoredMessage(bytes)
    const { properties } = message
    const fits = bytes.length <= Math.min(STORED_BYTES_MAX, RESPONSE_BYTES_MAX - responseBytes)
    if (fits) responseBytes += bytes.length
    entries.push({
      messageId: properties.get(MessageProperty.UNIQ_KEY) ?? offsetIdOf(message),
      offsetMessageId: offsetIdOf(message),
      dueAtMs: dueMs,
      failures: group === '' ? 0 : (failures ?? message.reconsumeTimes),
      reason: group === '' ? '' : (reason ?? properties.get(RETRY_REASON) ?? ''),
      stored: fits ? bytes.toString('base64') : ''
    })
  }
  return entries
}
