/** Handles state that is left over from before a group consumed a topic in key order. */

import type { PopQueueRef, TopicSettings } from '../../../store/index.ts'
import { retryTopicsOfPop } from '../../metadata/topics/index.ts'
import type { ConsumeContext } from '../context.ts'

type Needs = Pick<ConsumeContext, 'store' | 'config' | 'gate'>

/** Interval for checking whether a changeover has finished, in ms. */
export const CHANGEOVER_POLL_MS = 100
/**
 * Maximum time for which an unordered delivery blocks all keys, in ms. A gateway may renew it
 * indefinitely.
 */
const UNORDERED_MS_MAX = 300_000

/** Returns a retry topic in which unordered pops have left messages; undefined if none has any. */
export function remainingRetryTopic(
  broker: Needs,
  topic: string,
  group: string
): TopicSettings | undefined {
  const { tables, queues } = broker.store
  const left = queuesOf(broker, retryTopicsOfPop(topic, group, broker), group).find(
    ({ topic, queueId }) =>
      queues.maxOffset(topic, queueId) >
      Math.max(tables.consumerOffset(group, topic, queueId), queues.minOffset(topic, queueId))
  )
  return left && tables.topics.get(left.topic)
}

/** Returns why a group cannot start consuming by key yet; null if it can, or has started. */
export function blockerOf(broker: Needs, topic: string, group: string): string | null {
  const { tables, raft, dates } = broker.store
  if (tables.keyed.find(topic, group) !== undefined) return null
  if (remainingRetryTopic(broker, topic, group) !== undefined)
    return 'retries of unordered pops come first'
  const topics = [topic, ...retryTopicsOfPop(topic, group, broker)]
  const sinceMs = dates.wallMs() - UNORDERED_MS_MAX
  for (const queue of queuesOf(broker, topics, group)) {
    const owner = tables.lockOwner(group, queue, raft.timeMs())
    if (owner !== null) return `consumer ${owner} has locked a queue`
    for (const { popTime } of tables.pops.of(queue))
      if (popTime > sinceMs) return 'messages of unordered pops are in flight'
  }
  return null
}

function queuesOf({ store }: Needs, topics: readonly string[], group: string): PopQueueRef[] {
  return topics.flatMap(topic => {
    const length = store.tables.topics.get(topic)?.readQueueNums ?? 0
    return Array.from({ length }, (_, queueId) => ({ group, topic, queueId }))
  })
}
