/** Job queue requests (docs/guides/node/scheduling.md). Clients send them to the leader. */
import { bean } from '../../json/bean.ts'
import { boolean, enumeration, integer, list, type Of, text } from '../../json/schema.ts'

/** Maximum number of messages in a COMPLETE_MESSAGE or COMPLETE_MESSAGES. */
export const COMPLETION_SENDS_MAX = 1_000
/** Maximum number of steps in a COMPLETE_MESSAGES. */
export const COMPLETION_STEPS_MAX = 256

/** Which ticks a recurring job catches up on after an outage. */
export const MISSED_TICKS = ['all', 'once', 'skip'] as const

/** Property of a tick: the key of its job. */
export const REPEATING_JOB = 'REPEATING_JOB'
/** Property of a tick: its scheduled time, ms since 1970. */
export const SCHEDULED_AT_MS = 'SCHEDULED_AT_MS'

/** Property that a broker with access control adds to each message: the account that sent it. */
export const SENT_BY = 'SENT_BY'
/** Property with the account for which the server in SENT_BY has sent. Only brokers write it. */
export const SENT_FOR = 'SENT_FOR'
/** Property of a debounced message: an id of its client, a space, and the number of its call. */
export const CALL_NUMBER = 'CALL_NUMBER'
/** Property with which RocketMQ's clients give a send a deduplication key. It is not stored. */
export const DEDUPLICATION_KEY = 'LMQ_DEDUPLICATION_KEY'
/** Property with the window of that key, ms. It is not stored either. */
export const DEDUPLICATION_WINDOW = 'LMQ_DEDUPLICATION_WINDOW_MS'
/** Window of a deduplication key whose sender names none, ms. */
export const DEDUPLICATION_WINDOW_MS_DEFAULT = 3_600_000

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
export const RepeatingJobList = bean('RepeatingJobList', {
  jobs: list(bean('RepeatingJob', jobFields)),
  /** Value of the field `after` for the next page; empty on the last one. */
  next: text()
})
export type RepeatingJobList = Of<typeof RepeatingJobList>

const waitingFields = {
  messageId: text(),
  /** Group whose retry it is; empty before the first delivery. */
  group: text(),
  dueAtMs: integer(),
  reconsumeTimes: integer(),
  offsetMessageId: text(),
  isCancelled: boolean()
}
export const WaitingList = bean('WaitingList', {
  messages: list(bean('WaitingMessage', waitingFields))
})
export type WaitingList = Of<typeof WaitingList>

const cancelFields = {
  messageId: text(),
  /** Group whose retry it is; empty for the first delivery. */
  group: text(),
  outcome: enumeration(['cancelled', 'uncertain', 'tooLate'], 'tooLate'),
  /** Why it is not `cancelled`; otherwise empty. */
  reason: text()
}
export const CancelList = bean('CancelList', {
  messages: list(bean('Cancellation', cancelFields)),
  /** The `after` of the request that continues this one; empty if none is needed. */
  next: text()
})
export type CancelList = Of<typeof CancelList>

export const ReadOffsets = bean('ReadOffsets', {
  /** How long the member has been tracking reads, ms. */
  countedMs: integer(),
  /** For each queue of the topic, the offset after the last message that the member delivered. */
  queues: list(bean('ReadOffset', { queueId: integer(), offset: integer() }))
})
export type ReadOffsets = Of<typeof ReadOffsets>
