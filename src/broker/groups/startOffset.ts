import type { PopQueueRef, Store } from '../../store/index.ts'
import { isAwaited } from './awaitedTopics.ts'

/**
 * Returns whether a group without an offset starts at the oldest message, whatever its consumers
 * ask for: it subscribed before the topic was created, or read a deleted one of the same name.
 */
export function precedesTopic(store: Store, group: string, topic: string): boolean {
  return isAwaited(store, group, topic) || store.tables.topicEpochs.hadReader(topic, group)
}

/** Resolves to whether the queue still has its first message, and has it in memory. */
export async function isYoungQueue(
  { queues, lookups }: Store,
  { topic, queueId }: Omit<PopQueueRef, 'group'>
): Promise<boolean> {
  const first = queues.firstOffset(topic, queueId)
  return (
    queues.minOffset(topic, queueId) <= first && !(await lookups.isInDisk(topic, queueId, first))
  )
}
