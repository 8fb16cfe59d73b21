/** Requests about the states of a topic's messages (docs/guides/node/jobs.md). */
import { type BeanOf, bean } from '../../json/bean.ts'
import { boolean, integer, list, type Of, text } from '../../json/schema.ts'

/** Maximum `limit` of GET_JOB_SUMMARY and LIST_QUEUED_JOBS. */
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

/** @internal */
export const JobSummary = bean('JobSummary', {
  waiting: integer(),
  delayed: integer(),
  running: integer(),
  retrying: integer(),
  dead: integer(),
  /** Earliest due first. */
  messages: list(bean('PendingEntry', pendingFields)),
  /** Number of pending or cancelled messages that were not read yet. The next request continues. */
  unread: integer(),
  /** False if the broker has more pending messages than it inspects. */
  isComplete: boolean()
})
/** @internal */
export type JobSummary = Of<typeof JobSummary>

/** Its `dueAtMs` is the store time. */
const queuedFields = {
  ...pendingFields,
  /** The member that runs it; empty if unknown. */
  clientId: text(),
  /** JSON text of its handler's last progress; empty if there is none. */
  progress: text()
}
/** @internal */
export interface QueuedEntry extends BeanOf<typeof queuedFields> {}

/** @internal */
export const QueuedList = bean('QueuedList', {
  /** In the order of the log. */
  messages: list(bean('QueuedEntry', queuedFields)),
  /** `afterPosition` of the request that continues this one; -1 at the end. */
  next: integer(-1),
  /** As in `JobSummary`. If there are any, nothing is listed yet. */
  unread: integer()
})
/** @internal */
export type QueuedList = Of<typeof QueuedList>
