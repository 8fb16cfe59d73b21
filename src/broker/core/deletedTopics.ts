/** Recognizes stored messages whose topic was deleted after they were stored (R-P3). */
import { type Store, type StoreTables, subjectIn } from '../../store/index.ts'

/** Returns the deleted topic that a stored message belongs to; null if there is none. */
export function deletedTopicOf({ topicEpochs }: StoreTables, stored: Uint8Array): string | null {
  return topicEpochs.isUsed ? topicEpochs.deletedTopicOf(subjectIn(stored)) : null
}

/**
 * Returns whether the deletion of the message's topic is proposed but not applied. A copy appended
 * now would belong to the next epoch.
 */
export function awaitsDeletion(store: Store, stored: Uint8Array): boolean {
  const { origin, target } = subjectIn(stored)
  return store.isBeingDeleted(origin) || store.isBeingDeleted(target)
}
