import {
  decodeStoredMessage,
  dlqTopic,
  isGroupTopic,
  MessageProperty,
  type StoredMessage
} from '../../../protocol/index.ts'
import type { Store } from '../../../store/index.ts'

/** Dead letters up to this age at the start of a term may lack their acknowledgement, ms. */
const BEFORE_FAILOVER_MS = 10_000
/** Time within which their messages are redelivered, ms. It covers the usual invisible times. */
const AFTER_FAILOVER_MS = 120_000

/**
 * Recognizes the dead letters that the previous leader stored just before it failed. A dead letter
 * is stored before its message is acknowledged, so the new leader delivers that message again. One
 * instance per leader term.
 */
export class EarlierDeadLetters {
  readonly #store: Store
  readonly #startPosition: number
  /** Store time at the start of the term, ms. */
  readonly #startMs: number
  #hasResent = false

  constructor(store: Store) {
    this.#store = store
    this.#startPosition = store.lookups.endPosition
    this.#startMs = store.dates.storeMs()
  }

  /**
   * Disables the detection: a message that was resent needs a new dead letter if it fails again.
   */
  resent(): void {
    this.#hasResent = true
  }

  /** Resolves to whether the group has such a dead letter of this message. False if in doubt. */
  async has(group: string, message: StoredMessage): Promise<boolean> {
    const { lookups, tables, dates } = this.#store
    const key = message.properties.get(MessageProperty.UNIQ_KEY)
    if (key === undefined || dates.storeMs() - this.#startMs > AFTER_FAILOVER_MS) return false
    const topic = dlqTopic(group)
    const found = await lookups
      .query({
        topic,
        key,
        maxMessages: 1,
        beginTimestamp: this.#startMs - BEFORE_FAILOVER_MS,
        endTimestamp: this.#startMs
      })
      .catch(() => null)
    const [bytes] = found?.messages ?? []
    if (bytes === undefined || this.#hasResent) return false
    const { physicalOffset, queueId, queueOffset, properties, body } = decodeStoredMessage(bytes)
    // A producer may reuse an id, but then the later message has a later position, another body
    // or another topic.
    return (
      physicalOffset > message.physicalOffset &&
      physicalOffset < this.#startPosition &&
      properties.get(MessageProperty.UNIQ_KEY) === key &&
      properties.get(MessageProperty.RETRY_TOPIC) ===
        (isGroupTopic(message.topic)
          ? message.properties.get(MessageProperty.RETRY_TOPIC)
          : message.topic) &&
      body.equals(message.body) &&
      tables.consumerOffset(group, topic, queueId) <= queueOffset
    )
  }
}
