/** LedgerMQ's requests and attributes for ordering by key (docs/guides/order-by-key.md). */
import { type Bean, type BeanOf, bean } from '../../json/bean.ts'
import { boolean, enumeration, integer, list, text } from '../../json/schema.ts'

/** Attribute of topics: `QUEUE`, the default, or `KEY`. */
export const ORDER_BY = 'order.by'

/** Returns whether ordered pops of a topic with these attributes are ordered by key. */
export function isOrderedByKey(attributes: Readonly<Record<string, string>> | undefined): boolean {
  return attributes?.[ORDER_BY] === 'KEY'
}

/**
 * Attribute of topics that are ordered by key. `QUEUE`, the default, keeps messages without a key
 * in the order of their queue; `NONE` leaves them unordered.
 */
export const KEYLESS_ORDER = 'order.keyless'

/** Returns whether the queue is the key of a message that has none. */
export function ordersKeylessByQueue(
  attributes: Readonly<Record<string, string>> | undefined
): boolean {
  return attributes?.[KEYLESS_ORDER] !== 'NONE'
}

const keyInfoFields = {
  /** The message group. Without one, `@queue-` and the queue id, or `@` and the log position. */
  key: text(),
  /**
   * HELD: its retries are exhausted. RETRYING: a delivery failed. SLOW: a delivery has taken longer
   * than 30 s. IN_FLIGHT: a consumer is processing it. WAITING: it waits for a consumer, or for its
   * rate limit.
   */
  state: enumeration(['HELD', 'RETRYING', 'SLOW', 'IN_FLIGHT', 'WAITING'], 'WAITING'),
  /** Whether the state is HELD, RETRYING or SLOW. */
  isStuck: boolean(),
  /** Unacknowledged messages, as far as the broker has read the topic. */
  messages: integer(),
  /** Delivery count of its first unacknowledged message. */
  deliveries: integer(),
  /** Store time of that message, ms since 1970. */
  oldestTimestamp: integer(),
  /** Queue of that message; -1 if it has not been delivered yet. */
  queueId: integer(),
  /** Offset of that message; -1 if it has not been delivered yet. */
  queueOffset: integer(),
  /** Time at which it is redelivered unless acknowledged, ms since 1970; 0 if there is none. */
  nextDeliveryTimestamp: integer(),
  /** The consumer that received it last; empty if none did. */
  clientId: text(),
  /** Reason for the last failure of that message; empty if its consumer reported none. */
  reason: text(),
  /** Stack of that failure; may be empty. */
  stack: text()
}
/** A key with messages that the group has not acknowledged. */
export interface KeyInfo extends BeanOf<typeof keyInfoFields> {}
/** @internal */
export const KeyInfo: Bean<KeyInfo> = bean('KeyInfo', keyInfoFields)

const keyProgressFields = {
  /** Messages that the group has not acknowledged. */
  lag: integer(),
  /** Messages that consumers are processing. */
  inFlight: integer(),
  /** Keys with unacknowledged messages, as far as the broker has read the topic. */
  keys: integer(),
  /** Keys that are HELD, RETRYING or SLOW. */
  stuckKeys: integer(),
  /** Store time of the oldest unacknowledged message, ms since 1970; 0 if there is none. */
  oldestTimestamp: integer(),
  /** Stuck keys first, then by the age of their first message. */
  list: list(KeyInfo)
}
/** Progress of a group in a topic that is ordered by key, at one broker group. */
export interface KeyProgress extends BeanOf<typeof keyProgressFields> {}
/** @internal */
export const KeyProgress: Bean<KeyProgress> = bean('KeyProgress', keyProgressFields)
