import {
  orderFreeMs,
  type PopQueueRef,
  type Store,
  type TopicSettings
} from '../../../store/index.ts'
import { retryTopicsOfPop } from '../../metadata/topics/index.ts'
import type { ConsumeContext } from '../context.ts'
import type { PopRequest } from '../delivery/popRequest.ts'

/** Returns the log time from which a pop may find something in its queues; infinite if never. */
export function readyMs(broker: ConsumeContext, pop: PopRequest, topic: TopicSettings): number {
  let firstMs = Number.POSITIVE_INFINITY
  for (const queue of queuesOf(broker, pop, topic)) {
    firstMs = Math.min(firstMs, queueReadyMs(broker.store, pop, queue))
    if (firstMs === 0) break
  }
  return firstMs
}

function* queuesOf(
  broker: ConsumeContext,
  { group, queueId }: PopRequest,
  { topicName }: TopicSettings
): Generator<PopQueueRef> {
  if (queueId >= 0) yield { group, topic: topicName, queueId }
  const retries = retryTopicsOfPop(topicName, group, broker)
  for (const topic of queueId < 0 ? [topicName, ...retries] : retries) {
    const count = broker.topics.find(topic)?.readQueueNums ?? 0
    for (let id = 0; id < count; id++) yield { group, topic, queueId: id }
  }
}

function queueReadyMs(store: Store, pop: PopRequest, queue: PopQueueRef): number {
  const { group, topic, queueId } = queue
  const order = pop.order ? store.tables.popOrder(queue) : undefined
  if (order !== undefined && (order.attemptId === null || order.attemptId !== pop.attemptId)) {
    const freeMs = orderFreeMs(order)
    if (freeMs > store.raft.timeMs()) return freeMs
  }
  const offset = store.tables.consumerOffset(group, topic, queueId)
  const next = Math.max(offset, store.queues.minOffset(topic, queueId))
  return store.queues.maxOffset(topic, queueId) > next ? 0 : Number.POSITIVE_INFINITY
}
