import type { PopQueueRef, Store } from '../../../store/index.ts'
import { isPreSubscribed } from './awaitedTopics.ts'

/**
 * Returns whether a group without an offset starts at the oldest message, regardless of what its
 * consumers request: it subscribed before the topic was created, or read a deleted topic of the
 * same name.
 */
export function precedesTopic(store: Store, group: string, topic: string): boolean {
  return isPreSubscribed(store, group, topic) || store.tables.topicEpochs.hadReader(topic, group)
}

/** Resolves to whether the queue still has its first unexpired message, and has it in memory. */
export async function isHeadInMemory(
  { queues, lookups }: Store,
  { topic, queueId }: Omit<PopQueueRef, 'group'>
): Promise<boolean> {
  if (!queues.isUntrimmed(topic, queueId)) return false
  return !(await lookups.isInDisk(topic, queueId, queues.minOffset(topic, queueId)))
}

/**
 * Returns the offset of the queue's first message after a recent fork; null if there is none. A
 * group without an offset starts there instead of at the end: its offset may have been lost with
 * the fork (R-F3).
 */
export async function recentForkOffset(
  { queues, lookups, tables }: Store,
  { topic, queueId }: Omit<PopQueueRef, 'group'>
): Promise<number | null> {
  if (tables.epochs.current === null) return null
  const dense = tables.denseForks.of(topic, queueId).at(-1)
  const isDense = dense?.epoch === tables.epochs.current.firstOffset
  const baseOffset = isDense ? dense.end : tables.epochs.epochBaseOffset(topic, queueId)
  const first = Math.max(baseOffset, queues.minOffset(topic, queueId))
  if (baseOffset === 0 || first >= queues.maxOffset(topic, queueId)) return null
  if (first > baseOffset && !queues.isUntrimmed(topic, queueId)) return null
  return (await lookups.isInDisk(topic, queueId, first)) ? null : first
}
