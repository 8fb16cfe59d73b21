import {
  orderUnblockAtMs,
  type PopQueueRef,
  type Store,
  type TopicSettings
} from '../../../../store/index.ts'
import { retryTopicsOfPop } from '../../access/accounts/retryNames.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { hasOtherFilters, RECHECK_MS } from '../delivery/recipients.ts'
import { nextOffsetOf, retryQueuesOf } from '../delivery/remainingRetries.ts'
import { expiredBatchEndMs } from '../formerLeases/formerLeases.ts'
import { ReaderParts } from './popReader.ts'

/**
 * This many unread messages count whatever their tags, as in RocketMQ, so that a pop moves the
 * offset past them.
 */
const FILTERED_MAX = 64

/**
 * Returns the log time from which a pop may find something in its queues; infinite if never. The
 * queues for which `isExcluded` holds do not count.
 */
export function readyMs(
  broker: DeliveryContext,
  pop: PopRequest,
  topic: TopicSettings,
  isExcluded?: (queue: PopQueueRef) => boolean
): number {
  const { store, term } = broker
  const passing = term.find(ReaderParts)?.passing
  let firstMs = Number.POSITIVE_INFINITY
  for (const queue of queuesOf(broker, pop, topic)) {
    if (isExcluded?.(queue)) continue
    const together = pop.order ? [queue, ...retryQueuesOf(broker, queue)] : [queue]
    const isStopped = together.some(each => passing?.isStopped(pop, each))
    const atMs = isStopped ? store.raft.timeMs() + RECHECK_MS : queuesReadyMs(broker, pop, together)
    firstMs = Math.min(firstMs, atMs)
    if (firstMs === 0) break
  }
  return firstMs
}

function* queuesOf(
  broker: DeliveryContext,
  { group, queueId, order, groupRetry }: PopRequest,
  { topicName }: TopicSettings
): Generator<PopQueueRef> {
  if (queueId >= 0) yield { group, topic: topicName, queueId }
  const retries = order ? [] : [...retryTopicsOfPop(topicName, group, broker)]
  if (groupRetry !== null) retries.push(groupRetry)
  for (const topic of queueId < 0 ? [topicName, ...retries] : retries) {
    const count = broker.topics.find(topic)?.readQueueNums ?? 0
    for (let id = 0; id < count; id++) yield { group, topic, queueId: id }
  }
}

function queuesReadyMs(
  broker: DeliveryContext,
  pop: PopRequest,
  queues: readonly PopQueueRef[]
): number {
  const { store } = broker
  for (const queue of pop.order ? queues : []) {
    const order = store.tables.popOrder(queue)
    if (order === undefined || (order.attemptId !== null && order.attemptId === pop.attemptId))
      continue
    const nowMs = store.raft.timeMs()
    let unblockAtMs = orderUnblockAtMs(order)
    if (unblockAtMs > 0 && unblockAtMs <= nowMs)
      unblockAtMs = expiredBatchEndMs(broker, queue, order)
    if (unblockAtMs > nowMs) return unblockAtMs
  }
  return queues.some(queue => hasMessage(store, pop, queue)) ? 0 : Number.POSITIVE_INFINITY
}

function hasMessage(store: Store, pop: PopRequest, queue: PopQueueRef): boolean {
  const { topic, queueId } = queue
  const next = nextOffsetOf(store, queue)
  if (next === null) return false
  if (pop.tagHashes === null || topic !== pop.topic || hasOtherFilters(pop.member)) return true
  const unread = store.queues.maxOffset(topic, queueId) - next
  return unread >= FILTERED_MAX || store.lookups.mayMatch(topic, queueId, next, pop.tagHashes)
}
