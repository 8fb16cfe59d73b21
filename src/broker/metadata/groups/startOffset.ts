import { FLAG_VALUES, type QueueRef, type Store, ValueMap } from '../../../store/index.ts'
import { hasUnrecordedSubscriptions, isPreSubscribed } from './awaitedTopics.ts'
import { hadExpiredOffsets } from './expiredOffsets.ts'

/** Topics that other broker groups had first, until their consumer groups are known here. */
export const ADDED_TOPICS = new ValueMap('addedTopics', FLAG_VALUES)

/**
 * Returns whether a group without an offset starts at the oldest message, regardless of what its
 * consumers request: it may have subscribed before the topic was created, or read a deleted topic
 * of the same name, or its offsets have expired or were rejected.
 */
export function precedesTopic(store: Store, group: string, topic: string): boolean {
  return (
    isPreSubscribed(store, group, topic) ||
    ADDED_TOPICS.has(store.tables, topic) ||
    hasUnrecordedSubscriptions(store, group) ||
    hadExpiredOffsets(store.tables, `${topic}@${group}`) ||
    store.tables.topicEpochs.hadReader(topic, group)
  )
}

/** Resolves to whether the queue still has its first unexpired message, and has it in memory. */
export async function isHeadInMemory(
  { queues, lookups }: Store,
  { topic, queueId }: QueueRef
): Promise<boolean> {
  if (!queues.isUntrimmed(topic, queueId)) return false
  return !(await lookups.isInDisk(topic, queueId, queues.minOffset(topic, queueId)))
}

/** Counts the messages that a move passes, for the metrics. */
export function countSkipped(
  { queues, counters }: Store,
  reason: 'reset' | 'start',
  topic: string,
  { queueId, from, to }: Record<'queueId' | 'from' | 'to', number>
): void {
  const first = Math.max(from, queues.minOffset(topic, queueId))
  const end = Math.min(to, queues.maxOffset(topic, queueId))
  counters.withheld[reason] += Math.max(0, queues.count(topic, queueId, first, end))
}
