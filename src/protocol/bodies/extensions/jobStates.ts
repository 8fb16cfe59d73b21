/** Requests about the states of a topic's messages (docs/guides/node/jobs.md). */
import { type Bean, type BeanOf, bean } from '../../json/bean.ts'
import { boolean, enumeration, integer, list, text } from '../../json/schema.ts'

/** Maximum `limit` of GET_JOB_SUMMARY. */
export const PENDING_LIST_MAX = 1_000

const pendingFields = {
  messageId: text(),
  offsetMessageId: text(),
  dueAtMs: integer(),
  /** Failed deliveries so far. */
  failures: integer(),
  reason: text(),
  /** The stored message in Base64; empty if it does not fit into the response. */
  stored: text()
}
/** @internal */
export interface PendingEntry extends BeanOf<typeof pendingFields> {}

const summaryFields = {
  waiting: integer(),
  delayed: integer(),
  running: integer(),
  retrying: integer(),
  dead: integer(),
  /** Earliest due first. */
  messages: list(bean('PendingEntry', pendingFields)),
  /** Number of pending messages that were not read yet. The next request continues with them. */
  unread: integer(),
  /** False if the broker has more pending messages than it inspects. */
  isComplete: boolean()
}
/** @internal */
export interface JobSummary extends BeanOf<typeof summaryFields> {}
/** @internal */
export const JobSummary: Bean<JobSummary> = bean('JobSummary', summaryFields)

const queueFields = {
  queueId: integer(),
  /** The offset that the consumer would commit now. */
  offset: integer(),
  /** Numbers of messages from that offset on. */
  running: integer(),
  done: integer()
}
/** @internal */
export interface PrefetchedQueue extends BeanOf<typeof queueFields> {}

const retryFields = {
  queueId: integer(),
  offset: integer(),
  /** Time until its next attempt, ms. */
  dueInMs: integer(),
  failures: integer(),
  reason: text()
}

const prefetchedFields = {
  /** Failed messages that block their queues, and wait for a retry in place. */
  retries: list(bean('PrefetchedRetry', retryFields)),
  /** The topic's queues that the consumer reads. */
  queues: list(bean('PrefetchedQueue', queueFields)),
  /** Number of popped messages that wait for an earlier one of their key. */
  poppedWaiting: integer(),
  /** One for each requested message. NONE: the consumer does not read its queue. */
  states: list(enumeration(['NONE', 'WAITING', 'RETRYING', 'RUNNING', 'DONE'], 'NONE'))
}
/** @internal */
export interface Prefetched extends BeanOf<typeof prefetchedFields> {}
/** @internal */
export const Prefetched: Bean<Prefetched> = bean('Prefetched', prefetchedFields)
/** @internal */
export type PrefetchedState = Prefetched['states'][number]
