/** Leader requests for rate limits and progress (docs/guides/node/jobs.md). */
import { type Bean, type BeanOf, bean } from '../../json/bean.ts'
import { enumeration, integer, list, text } from '../../json/schema.ts'

/** Range of a rate, messages per second. */
export const RATE_MIN = 0.000_01
export const RATE_MAX = 100_000
/** Maximum number of keys or reports in one request. */
export const WORKER_BATCH_MAX = 256
/** Maximum length of a progress report's JSON text. */
export const PROGRESS_CHARACTERS_MAX = 1_000

/** @internal */
export const PermitKeys: Bean<{ keys: string[] }> = bean('PermitKeys', { keys: list(text()) })

const callFields = {
  /** Id that the sender assigned. */
  messageId: text(),
  /** Whether the handler still runs, has returned or has thrown. */
  state: enumeration(['RUNNING', 'DONE', 'FAILED'], 'RUNNING'),
  /** Number of the delivery, from 1. */
  attempt: integer(),
  /** JSON text of the last progress in this delivery; empty if there was none. */
  progress: text(),
  /** Reason of the last failure; empty if there was none, or the user may not read the group. */
  reason: text(),
  /** Stack of that failure; may be empty. */
  stack: text()
}

const callReportFields = {
  ...callFields,
  /** Time until a failed message is redelivered, ms; -1 unless it is retried in place. */
  pauseMs: integer(-1),
  /** Log position of a message that blocks a pulled queue during that time; otherwise -1. */
  position: integer(-1)
}
/** @internal */
export interface CallReport extends BeanOf<typeof callReportFields> {}
/** @internal */
export const CallReports: Bean<{ reports: CallReport[] }> = bean('CallReports', {
  reports: list(bean('CallReport', callReportFields))
})

const handlerReportFields = {
  ...callFields,
  /** Consumer group. */
  group: text(),
  /** Topic that the message was sent to. */
  topic: text(),
  /** Member that reported. */
  clientId: text(),
  /** Time of the report, ms since 1970. */
  updatedTimestamp: integer(),
  /** Next delivery time of a message that is retried in place, ms since 1970; otherwise 0. */
  nextDeliveryTimestamp: integer()
}
/** The last report of a group's handler about a message. */
export interface HandlerReport extends BeanOf<typeof handlerReportFields> {}
/** @internal */
export const HandlerReports: Bean<{ reports: HandlerReport[] }> = bean('HandlerReports', {
  reports: list(bean('HandlerReport', handlerReportFields))
})
