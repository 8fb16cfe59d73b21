/** Recognizes stored messages whose topic was deleted after they were stored (R-P3). */
import {
  getPhysicalOffset,
  isHoldingTopic,
  MessageProperty,
  RETRY_PREFIX,
  storedPropertyOf,
  storedTopicOf
} from '../../protocol/index.ts'
import type { MessageFilter, Store, StoreTables } from '../../store/index.ts'

const REAL_TOPIC = Buffer.from(MessageProperty.REAL_TOPIC)
const RETRY_TOPIC = Buffer.from(MessageProperty.RETRY_TOPIC)
/** Cost of inspecting a message's properties once; see `MessageFilter.work`. */
const WORK_PER_MESSAGE = 100

/**
 * Returns the topics whose deletion also deletes a stored message: its current or target topic, and
 * for a retry also its original topic.
 */
function topicsOf(bytes: Uint8Array, at: number): string[] {
  const own = storedTopicOf(bytes, at)
  const target = (isHoldingTopic(own) ? storedPropertyOf(bytes, REAL_TOPIC, at) : null) ?? own
  const origin = target.startsWith(RETRY_PREFIX) ? storedPropertyOf(bytes, RETRY_TOPIC, at) : null
  return origin ? [origin, target] : [target]
}

/** Returns the deleted topic that the stored message at `at` belongs to; null if there is none. */
export function deletedTopicOf(
  { topicEpochs }: StoreTables,
  bytes: Uint8Array,
  at = 0
): string | null {
  if (!topicEpochs.isUsed) return null
  const position = getPhysicalOffset(bytes, at)
  return topicsOf(bytes, at).find(topic => topicEpochs.isDeleted(topic, position)) ?? null
}

/**
 * Returns whether the deletion of the message's topic is proposed but not applied. A copy appended
 * now would belong to the next epoch.
 */
export function awaitsDeletion(store: Store, stored: Uint8Array): boolean {
  return topicsOf(stored, 0).some(topic => store.isBeingDeleted(topic))
}

/** Filters a retry topic: hides the retries of deleted topics, and passes the others to `next`. */
export class DeletedRetriesFilter implements MessageFilter {
  readonly #tables: StoreTables
  readonly #next: MessageFilter | null
  #ownWork = 0

  constructor(tables: StoreTables, next: MessageFilter | null) {
    this.#tables = tables
    this.#next = next
  }

  get work(): number {
    return this.#ownWork + (this.#next?.work ?? 0)
  }

  matches(bytes: Uint8Array, at: number): boolean {
    this.#ownWork += WORK_PER_MESSAGE
    if (deletedTopicOf(this.#tables, bytes, at) !== null) return false
    return this.#next?.matches(bytes, at) ?? true
  }
}
