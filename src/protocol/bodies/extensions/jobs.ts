/** Job queue requests (docs/guides/node/scheduling.md). Clients send them to the leader. */
import { type Bean, type BeanOf, bean } from '../../json/bean.ts'
import { boolean, enumeration, integer, list, text } from '../../json/schema.ts'

/**
 * They have codes of their own so that other brokers reject them, instead of ignoring a field. A
 * selector is one of the fields `messageId`, `key` and `deduplicationKey`.
 */
export const JobRequestCode = {
  /**
   * Like SEND_MESSAGE_V2, with `priority`, or `deduplicationKey` and `withinMs`, or all three. For
   * a duplicate, the response contains the original's UNIQ_KEY in `firstId`. Like all sends,
   * this code fits into the 16 bits of a binary header, which costs both sides less than JSON.
   */
  SEND_JOB: 31_050,
  /**
   * Fields: `topic`, `key`, `cron`, `timeZone`, `properties`, `queueId` (-1: any) and
   * `newTopicQueues`; optionally `startAtMs`, `endAtMs` and `missedTicks`. `cron` may be an
   * interval, such as `@every 1500ms`. The body is that of each tick. The response contains
   * `nextAtMs`.
   */
  PUT_REPEATING_JOB: 710_051,
  /** Optional fields: `topic`, `key`, `after`. Response: RepeatingJobList. */
  LIST_REPEATING_JOBS: 710_052,
  /** Fields: `topic`, `key`. The response contains `changed`. */
  REMOVE_REPEATING_JOB: 710_053,
  /** Fields: `topic` and a selector. Response: WaitingList. */
  LIST_WAITING_MESSAGES: 710_054,
  /** Fields: `topic` and a selector. Response: CancelList. */
  CANCEL_MESSAGES: 710_055,
  /**
   * Fields: `topic`, `group`, `messageId`, `action` (RETRY, SKIP). The response contains `changed`.
   */
  CHANGE_RETRY: 710_056,
  /**
   * Sent between members. Fields: `topic`, and the space-separated `positions` of cancelled
   * messages. Response: ReadOffsets, once the member hides these messages.
   */
  GET_READ_OFFSETS: 710_057,
  /**
   * Fields: `topic`, `group`, the copy's `properties`, `flag`, `sysFlag` and `bornTimestamp`, and
   * optionally `originId`, the offset message id of the original. Body: that of the copy. Unless
   * `resent` is true in the response, the client sends the copy to the retry topic.
   */
  RESEND_MESSAGE: 710_059,
  /**
   * Completes a message for a group, and stores the messages of the body (in the format of a batch)
   * in the same entry. Fields: `consumerGroup`, `topic`, `messageId`, `offset` (the log position),
   * `attemptId`, `newTopicQueues`, and for the messages `topics` and `queueIds` (-1: any),
   * separated by `;`. The response contains the `attemptId` and the space-separated `messageIds`
   * of the first completion.
   */
  COMPLETE_MESSAGE: 710_096,
  /**
   * Like SEND_JOB with a `deduplicationKey`, but with `mode` instead of `withinMs`. If the key's
   * last message still waits, UNIQUE stores nothing, and DEBOUNCE replaces that message.
   */
  SEND_UNIQUE: 31_051,
  /**
   * Fields: `topic`; to create it if it is missing, also `kind` (a TopicKind), and `queues` or
   * `newTopicQueues`. The response contains its `kind`, `readQueues` and `writeQueues`.
   */
  DECLARE_TOPIC: 710_098
} as const

/** Maximum number of messages in a COMPLETE_MESSAGE. */
export const COMPLETION_SENDS_MAX = 1_000

/** Which ticks a recurring job catches up on after an outage. */
export const MISSED_TICKS = ['all', 'once', 'skip'] as const

/** Property of a tick: the key of its job. */
export const REPEATING_JOB = 'REPEATING_JOB'
/** Property of a tick: its scheduled time, ms since 1970. */
export const SCHEDULED_AT_MS = 'SCHEDULED_AT_MS'

/** Property that a broker with access control adds to each message: the account that sent it. */
export const SENT_BY = 'SENT_BY'
/** Property that a proxy adds, whose own account is in SENT_BY: the account of its client. */
export const SENT_FOR = 'SENT_FOR'

const jobFields = {
  topic: text(),
  key: text(),
  cron: text(),
  timeZone: text(),
  nextAtMs: integer(),
  /** 0 for none. */
  startAtMs: integer(),
  endAtMs: integer(),
  missedTicks: enumeration(MISSED_TICKS, 'all'),
  body: text(),
  /** The account that wrote the job; empty without access control. */
  account: text(),
  /** Whether its ticks are skipped, because that account may no longer publish to the topic. */
  isSuspended: boolean()
}
const jobListFields = {
  jobs: list(bean('RepeatingJob', jobFields)),
  /** Value of the field `after` for the next page; empty on the last one. */
  next: text()
}
export interface RepeatingJobList extends BeanOf<typeof jobListFields> {}
export const RepeatingJobList: Bean<RepeatingJobList> = bean('RepeatingJobList', jobListFields)

const waitingFields = {
  messageId: text(),
  /** Group whose retry it is; empty before the first delivery. */
  group: text(),
  dueAtMs: integer(),
  reconsumeTimes: integer(),
  offsetMessageId: text(),
  isCancelled: boolean()
}
const waitingListFields = { messages: list(bean('WaitingMessage', waitingFields)) }
export interface WaitingList extends BeanOf<typeof waitingListFields> {}
export const WaitingList: Bean<WaitingList> = bean('WaitingList', waitingListFields)

const cancelFields = {
  messageId: text(),
  /** Group whose retry it is; empty for the first delivery. */
  group: text(),
  outcome: enumeration(['cancelled', 'uncertain', 'tooLate'], 'tooLate'),
  /** Why it is not `cancelled`; otherwise empty. */
  reason: text()
}
const cancelListFields = { messages: list(bean('Cancellation', cancelFields)) }
export interface CancelList extends BeanOf<typeof cancelListFields> {}
export const CancelList: Bean<CancelList> = bean('CancelList', cancelListFields)

const readOffsetsFields = {
  /** How long the member has been tracking reads, ms. */
  countedMs: integer(),
  /** For each queue of the topic, the offset after the last message that the member delivered. */
  queues: list(bean('ReadOffset', { queueId: integer(), offset: integer() }))
}
export interface ReadOffsets extends BeanOf<typeof readOffsetsFields> {}
export const ReadOffsets: Bean<ReadOffsets> = bean('ReadOffsets', readOffsetsFields)
