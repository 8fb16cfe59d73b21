import {
  decodeStoredMessage,
  dlqTopic,
  isGroupTopic,
  MessageProperty,
  offsetIdOf,
  parseOffsetMessageId,
  type StoredMessage
} from '../../protocol/index.ts'
import type { Store } from '../../store/index.ts'
import { originIdOf } from './originId.ts'

/** Dead letters up to this age at the start of a term may lack their acknowledgement, ms. */
const BEFORE_FAILOVER_MS = 10_000
/** Time within which their messages are redelivered, ms. It covers the usual invisible times. */
const AFTER_FAILOVER_MS = 120_000

type Content = Pick<StoredMessage, 'topic' | 'properties' | 'body'>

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
    this.#startMs = store.storeClock.storeMs()
  }

  /**
   * Disables the detection: a message that was resent needs a new dead letter if it fails again.
   */
  resent(): void {
    this.#hasResent = true
  }

  /** Resolves to whether the group has such a dead letter of a message. False if in doubt. */
  async has(group: string, message: StoredMessage): Promise<boolean> {
    const letter = await this.#find(group, message, originIdOf(message))
    return letter !== null && letter.physicalOffset > message.physicalOffset
  }

  /**
   * Resolves to such a dead letter of a message that a consumer sends back as its own copy. Null if
   * there is none, or if in doubt.
   */
  async ofCopy(group: string, copy: Content): Promise<StoredMessage | null> {
    const originId = copy.properties.get(MessageProperty.ORIGIN_MESSAGE_ID)
    return originId === undefined ? null : await this.#find(group, copy, originId)
  }

  /**
   * Resolves to whether an id is that of a message in a topic, or of a retry. RocketMQ's clients
   * put the UNIQ_KEY into their own copies, or the origin of a message that was sent on.
   */
  async #isStoredIn(topic: string | undefined, id: string): Promise<boolean> {
    const position = parseOffsetMessageId(id)?.physicalOffset
    const bytes = position === undefined ? null : await this.#store.lookups.messageAt(position)
    if (bytes === null) return false
    const found = decodeStoredMessage(bytes)
    return offsetIdOf(found) === id && (found.topic === topic || isGroupTopic(found.topic))
  }

  /** Resolves to the unresolved dead letter of the stored message `originId`, or to null. */
  async #find(group: string, message: Content, originId: string): Promise<StoredMessage | null> {
    const { lookups, tables, storeClock } = this.#store
    const key = message.properties.get(MessageProperty.UNIQ_KEY)
    if (key === undefined || storeClock.storeMs() - this.#startMs > AFTER_FAILOVER_MS) return null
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
    const origin = isGroupTopic(message.topic)
      ? message.properties.get(MessageProperty.RETRY_TOPIC)
      : message.topic
    const [bytes] = found?.messages ?? []
    if (
      bytes === undefined ||
      originId === key ||
      !(await this.#isStoredIn(origin, originId)) ||
      this.#hasResent
    )
      return null
    const letter = decodeStoredMessage(bytes)
    const isSame =
      letter.physicalOffset < this.#startPosition &&
      letter.properties.get(MessageProperty.ORIGIN_MESSAGE_ID) === originId &&
      letter.properties.get(MessageProperty.RETRY_TOPIC) === origin &&
      letter.body.equals(message.body) &&
      tables.consumerOffset(group, topic, letter.queueId) <= letter.queueOffset
    return isSame ? letter : null
  }
}
