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
import type { ConsumeContext } from '../../consume/context.ts'
import type { Handlers } from '../../core/handler.ts'
import { Yielder } from '../../core/largeResponses.ts'
import { queryPrefetched } from '../../metadata/clients/prefetched.ts'
import { CopyReader } from './copies.ts'
import { countDeadLetters } from './openMessages.ts'
import type { PendingIndex } from './pendingIndex.ts'

/** Maximum number of messages inspected per delay level and among timer messages. */
const PER_SOURCE_MAX = 100_000
/** Maximum size of a listed message that is included whole, and of all of them, in bytes. */
const STORED_BYTES_MAX = 65_536
const RESPONSE_BYTES_MAX = 4 * 1_048_576
/** Maximum number of cancelled messages that are subtracted from the waiting ones. */
const CANCELLED_MAX = 5_000

interface Listed {
  readonly position: number
  readonly dueMs: number
  /** Set if the stored message does not record them. */
  readonly failures?: number
  readonly reason?: string
}

/** GET_JOB_SUMMARY: counts a topic's messages by state, and lists pending ones. */
export const jobSummary = (index: PendingIndex): Handlers<ConsumeContext> => ({
  async GET_JOB_SUMMARY({ header }, _caller, broker) {
    const { topic, group = '', limit = 0, dueFromMs = 0 } = header
    if (limit < 0 || limit > PENDING_LIST_MAX)
      return response(ResponseCode.INVALID_PARAMETER, `limit must be 0 to ${PENDING_LIST_MAX}`)
    const { pending, unread, isCut } = await index.scanTopic(broker, topic, PER_SOURCE_MAX)
    const summary = JobSummary.of({ unread, isComplete: !isCut })
    const own = pending.filter(each => each.group === group)
    const listed: Listed[] = own.filter(({ isRateLimited }) => !isRateLimited)
    summary.delayed = pending.filter(each => each.group === '').length
    if (group !== '') {
      summary.waiting = own.length - listed.length
      const mode = broker.modes.forGroup(topic, group)
      const yielder = new Yielder(broker.platform.clock)
      for (const failed of (await mode.blockingRetries?.failed(topic, group, yielder)) ?? []) {
        summary.waiting -= 1
        if (failed.dueMs === null) summary.dead += 1
        else listed.push({ ...failed, dueMs: failed.dueMs })
      }
      summary.retrying = listed.length
      if (limit === 0) await countQueued(summary, topic, group, broker)
    }
    const due = listed.filter(({ dueMs }) => dueMs >= dueFromMs).sort((a, b) => a.dueMs - b.dueMs)
    summary.messages = await entriesOf(due.slice(0, limit), group, broker)
    return responseTo(RequestCode.GET_JOB_SUMMARY, {}, summary)
  }
})

/** Adds the messages in the topic's queues, and in the group's retry and dead letter queues. */
async function countQueued(
  summary: JobSummary,
  origin: string,
  group: string,
  broker: ConsumeContext
): Promise<void> {
  const { store, modes, topics, platform } = broker
  const { tables, queues } = store
  const yielder = new Yielder(platform.clock)
  const committed = (topic: string, queueId: number): number =>
    queues.nextOffset({ group, topic, queueId })
  const unconsumed = (topic: string): number =>
    queues
      .queueIds(topic)
      .map(id => queues.count(topic, id, committed(topic, id), queues.maxOffset(topic, id)))
      .reduce((sum, count) => sum + Math.max(0, count), 0)
  await store.offsets.awaitApplied()
  for (const topic of new Set([origin, retryTopic(group), ...popRetryTopics(origin, group)])) {
    if (topics.find(topic) === undefined) continue
    const { queues: held, poppedWaiting = 0 } =
      (await queryPrefetched(broker, { group, topic })) ?? {}
    const mode = modes.forGroup(topic, group)
    const lag = await mode.lag(topic, group, yielder)
    // A group without offsets has no lag, but would start at the first message.
    const hasStarted = mode.subQueues !== undefined || tables.offsets.has(`${topic}@${group}`)
    let open = hasStarted ? lag.messages : Math.max(lag.messages, unconsumed(topic))
    let running =
      held === undefined || held.size === 0 ? Math.max(0, lag.inFlight - poppedWaiting) : 0
    // Messages that a departed member had pulled count as waiting.
    if (broker.consumers.find(group) === undefined && tables.pops.usage.of(group) === 0)
      running = mode.recordsDeliveries ? running : 0
    for (const queue of held?.values() ?? []) {
      const from = committed(topic, queue.queueId)
      const passed = queues.count(topic, queue.queueId, from, Math.max(from, queue.offset))
      open -= passed + queue.done
      running += queue.running
    }
    const firstUnconsumed = (queueId: number): number =>
      Math.max(committed(topic, queueId), held?.get(queueId)?.offset ?? 0)
    summary.running += running
    summary.waiting += open - running - (await countCancelled(topic, firstUnconsumed, broker))
  }
  summary.waiting = Math.max(0, summary.waiting)
  summary.dead += (await countDeadLetters(store, dlqTopic(group), yielder)).deadLetters
}

/** Counts the cancelled messages that the group has not passed. They stay in their queues. */
async function countCancelled(
  topic: string,
  firstUnconsumed: (queueId: number) => number,
  broker: ConsumeContext
): Promise<number> {
  const reader = new CopyReader(broker)
  const marks = broker.store.tables.visibility(topic).marked()
  let count = 0
  for (const position of marks.sort((a, b) => b - a).slice(0, CANCELLED_MAX)) {
    const copy = await reader.at(position)
    if (copy?.topic === topic && copy.queueOffset >= firstUnconsumed(copy.queueId)) count += 1
  }
  return count
}

async function entriesOf(
  listed: readonly Listed[],
  group: string,
  { store }: ConsumeContext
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
