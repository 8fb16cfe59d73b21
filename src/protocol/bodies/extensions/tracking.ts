/**
 * LedgerMQ's requests that find a message and report its message track (docs/operating/console.md).
 */
import { type Bean, type BeanOf, bean } from '../../json/bean.ts'
import { boolean, enumeration, integer, list, text } from '../../json/schema.ts'

/** Maximum number of dead letters in that request. */
export const DISCARDED_MAX = 1_000

/** Property of a message whose body an operator has replaced. */
export const BODY_CORRECTED = 'BODY_CORRECTED'

const foundMessageFields = {
  /** The broker's id of the message, or of its newest copy if it is not in its topic. */
  id: text(),
  /** Topic that it was sent to. */
  topic: text(),
  /** The producer's id; empty if it has none. */
  uniqueKey: text(),
  /** Whether `id` identifies the message in its topic. */
  isOriginal: boolean(),
  storeTimestamp: integer()
}
/** @internal */
export interface FoundMessage extends BeanOf<typeof foundMessageFields> {}
/** @internal */
export const FoundMessage: Bean<FoundMessage> = bean('FoundMessage', foundMessageFields)

const foundMessagesFields = {
  /** Newest first. */
  messages: list(FoundMessage),
  /** Whether there may be more of them in the topics that were searched. */
  hasMore: boolean(),
  /** The reason why messages in tiered storage may be missing; empty if none can be. */
  problem: text(),
  /** `after` of the request that searches the remaining topics; empty if none remain. */
  next: text()
}
/** @internal */
export interface FoundMessages extends BeanOf<typeof foundMessagesFields> {}
/** @internal */
export const FoundMessages: Bean<FoundMessages> = bean('FoundMessages', foundMessagesFields)

const copyFields = {
  /** The broker's id. */
  id: text(),
  /** Topic that holds this copy. */
  topic: text(),
  queueId: integer(),
  queueOffset: integer(),
  /** Position in the log. */
  position: integer(),
  storeTimestamp: integer(),
  /** Empty for the entry about the message itself, and for copies that precede it. */
  group: text(),
  /** Failed deliveries before this copy. */
  retries: integer(),
  /**
   * | state | the copy |
   * |---|---|
   * | STORED | is in its topic; each group has an entry of its own |
   * | UNCOMMITTED | waits for the end of its transaction |
   * | DELAYED | waits until `dueTimestamp` |
   * | ENDED | is not pending. Without a later copy, it was cancelled, skipped or rolled back |
   * | QUEUED | has not been delivered to a consumer yet |
   * | BEHIND | is blocked by an earlier message of its queue or key, `blockerId` |
   * | FETCHED | was pulled, not committed. With LedgerMQ's client, `clientId` is handling it |
   * | IN_FLIGHT | was popped, and is redelivered at `dueTimestamp` unless it is acknowledged |
   * | PAUSED | failed, and its key is paused until `dueTimestamp` |
   * | HELD | failed permanently, and its key waits for an operator |
   * | PASSED | is below the group's offset, and not in flight |
   * | FILTERED | does not match the group's subscription |
   * | WITHDRAWN | was cancelled in its queue, or has expired there |
   * | BROADCAST | belongs to a group whose members keep their own offsets |
   * | DEAD | is a dead letter |
   * | SETTLED | is a dead letter that was resent or discarded |
   * | UNKNOWN | is in a deleted topic, or in a static one, whose offsets may be elsewhere |
   */
  state: enumeration(
    [
      'STORED',
      'UNCOMMITTED',
      'DELAYED',
      'ENDED',
      'QUEUED',
      'BEHIND',
      'FETCHED',
      'IN_FLIGHT',
      'PAUSED',
      'HELD',
      'PASSED',
      'FILTERED',
      'WITHDRAWN',
      'BROADCAST',
      'DEAD',
      'SETTLED',
      'UNKNOWN'
    ],
    'UNKNOWN'
  ),
  /** ms since 1970; 0 if the state has no time. */
  dueTimestamp: integer(),
  /** Whether later messages of its queue or key wait for it. */
  isBlocking: boolean(),
  /** Its key if the group reads by key; else empty. */
  key: text(),
  blockerId: text(),
  /** The consumer that is processing it; empty if unknown. */
  clientId: text(),
  /** Receipt handle that acknowledges it while it is IN_FLIGHT without a key; otherwise empty. */
  handle: text(),
  /** The last failure; empty if unknown. */
  reason: text(),
  /** Only in the newest copy of a group. */
  stack: text(),
  /** Whether it waits for a rate limit, not after a failure. */
  isRateLimited: boolean(),
  /** Whether it has outlived the topic's `reserve.time`. If PASSED, it may have been skipped. */
  isExpired: boolean(),
  /** Whether it was resent, with a fresh retry count. */
  isResent: boolean(),
  /** Whether it has the property BODY_CORRECTED. */
  isCorrected: boolean()
}
/**
 * A stored copy of a message, as one group sees it.
 *
 * @internal
 */
export interface MessageCopy extends BeanOf<typeof copyFields> {}
/** @internal */
export const MessageCopy: Bean<MessageCopy> = bean('MessageCopy', copyFields)

const trackedGroupFields = {
  name: text(),
  /** Filter of its connected members; empty if none of them subscribes to the topic. */
  expression: text(),
  /** Whether it pops. Members behind the JMS and MQTT gateways are not registered. */
  isPopping: boolean(),
  mayConsume: boolean(true)
}
/** @internal */
export interface TrackedGroup extends BeanOf<typeof trackedGroupFields> {}
/** @internal */
export const TrackedGroup: Bean<TrackedGroup> = bean('TrackedGroup', trackedGroupFields)

const trackedEventFields = {
  /**
   * CANCELLED: the message, or a pending retry of `group`, was cancelled. DUPLICATE: a send with
   * its deduplication key was dropped. FAILED: a delivery failed, and is retried in place.
   */
  kind: enumeration(['CANCELLED', 'DUPLICATE', 'FAILED'], 'FAILED'),
  group: text(),
  storeTimestamp: integer(),
  /** Of FAILED: the failed deliveries so far, and the reason of this one. */
  retries: integer(),
  reason: text()
}
/**
 * An event that stored no copy of the message.
 *
 * @internal
 */
export interface TrackedEvent extends BeanOf<typeof trackedEventFields> {}

const sentMessageFields = {
  /** The group whose step sent it. */
  group: text(),
  /** The broker's id. */
  id: text(),
  /** Topic that it was sent to. */
  topic: text(),
  /** Its keys, or else the producer's id. */
  name: text()
}
/**
 * A message that was sent by completing another one.
 *
 * @internal
 */
export interface SentMessage extends BeanOf<typeof sentMessageFields> {}

const trackedMessageFields = {
  /** Topic that the message was sent to. */
  topic: text(),
  uniqueKey: text(),
  groups: list(TrackedGroup),
  /** Number of further groups that did not fit into the response. */
  moreGroups: integer(),
  /** In the order of the log. */
  copies: list(MessageCopy),
  events: list(bean('TrackedEvent', trackedEventFields)),
  /** The first messages that its steps have sent, and the number of further ones. */
  sent: list(bean('SentMessage', sentMessageFields)),
  moreSent: integer(),
  /** False if copies may be missing: the message has no id, the index is off, or a read failed. */
  isComplete: boolean()
}
/** @internal */
export interface TrackedMessage extends BeanOf<typeof trackedMessageFields> {}
/** @internal */
export const TrackedMessage: Bean<TrackedMessage> = bean('TrackedMessage', trackedMessageFields)

const countOfTopic = bean('CountOfTopic', { topic: text(), count: integer() })

const openOfGroupFields = {
  name: text(),
  /** Messages that wait for a retry or a rate limit, outside their queues. */
  retries: integer(),
  /** Those of `retries` that wait for a rate limit. */
  throttled: integer(),
  /** Messages that wait for a retry in their queues, and so are part of the lag. */
  blockingRetries: integer(),
  /** Messages that block their keys until an operator acts. */
  held: integer(),
  /** The broker's ids of the `retries` that are due first, without the throttled ones. */
  nextIds: list(text()),
  /** Unacknowledged messages of unordered pops. */
  popped: integer(),
  /** As in `TrackedGroup`. */
  isPopping: boolean(),
  /** Whether workers lease its messages, also while none is connected. */
  isLeased: boolean(),
  /** Dead letters from the group's offset on, without the discarded ones. */
  deadLetters: integer(),
  /** Discarded dead letters from that offset on. */
  discarded: integer(),
  /** Keys that are held, retried or slow. */
  stuckKeys: list(countOfTopic)
}
/** @internal */
export interface OpenOfGroup extends BeanOf<typeof openOfGroupFields> {}
/** @internal */
export const OpenOfGroup: Bean<OpenOfGroup> = bean('OpenOfGroup', openOfGroupFields)

const openMessagesFields = {
  /** Only groups with something to report. */
  groups: list(OpenOfGroup),
  /** Messages that are not due yet. */
  delayed: list(countOfTopic),
  /** False if there may be more retries or delayed messages. */
  isComplete: boolean()
}
/** @internal */
export interface OpenMessages extends BeanOf<typeof openMessagesFields> {}
/** @internal */
export const OpenMessages: Bean<OpenMessages> = bean('OpenMessages', openMessagesFields)
