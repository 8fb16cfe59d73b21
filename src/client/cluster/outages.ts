import { BoundedMap, type Clock, type LogFields, type Logger } from '../../platform/index.ts'
import { ResponseCode } from '../../protocol/index.ts'
import { asError, ClientError } from '../errors.ts'

/** How long work may fail without a warning, ms: longer than an election. */
const GRACE_MS = 10_000
/** Minimum time between two warnings about an outage, ms. */
const REMINDER_MS = 60_000
/**
 * An entry is evicted after this long without a failure, ms. Its queue or broker may no longer
 * exist.
 */
const EVICT_MS = 120_000

interface Failing {
  readonly sinceMs: number
  lastMs: number
  isReported: boolean
}

/**
 * Reports failures of work that the client retries automatically, such as pulls and heartbeats. A
 * failover makes all of it fail briefly, which is not worth a warning. A longer outage logs one
 * warning per minute, however many queues it affects.
 */
export class Outages {
  readonly #clock: Clock
  readonly #logger: Logger
  /** Ordered by last failure. Null until something fails. */
  #failing: BoundedMap<unknown, Failing> | null = null
  #nextWarningMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  /** Logs a failure of `work`, which is any value that identifies it. */
  failed(work: unknown, message: string, error: unknown, fields: LogFields = {}): void {
    const nowMs = this.#clock.monotonicMs()
    const failing = this.#record(work, nowMs)
    const all = { ...fields, error: asError(error).message }
    if (!isTransient(error) && !failing.isReported) failing.isReported = true
    else if (nowMs - failing.sinceMs < GRACE_MS || nowMs < this.#nextWarningMs) {
      this.#logger.debug(message, all)
      return
    }
    this.#nextWarningMs = nowMs + REMINDER_MS
    this.#logger.warn(message, all)
  }

  /** Records that `work` has succeeded or restarted. */
  ended(work: unknown): void {
    this.#failing?.delete(work)
  }

  #record(work: unknown, nowMs: number): Failing {
    this.#failing ??= new BoundedMap(Number.POSITIVE_INFINITY)
    this.#failing.evictWhile(({ lastMs }) => nowMs - lastMs >= EVICT_MS)
    const failing = this.#failing.get(work) ?? { sinceMs: nowMs, lastMs: nowMs, isReported: false }
    failing.lastMs = nowMs
    this.#failing.set(work, failing)
    return failing
  }
}

/** Whether the failure may resolve without intervention. */
function isTransient(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false
  return error.retryable && error.responseCode !== ResponseCode.NO_PERMISSION
}
