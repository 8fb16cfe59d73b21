import type { Clock } from '../clock.ts'
import type { LogFields, Logger } from '../logger.ts'

const WINDOW_MS = 10_000
/** Maximum lines per window, for one message and in total. */
const LINES_PER_MESSAGE_MAX = 200
const LINES_MAX = 5_000

/**
 * Rate-limits the log lines that unauthenticated clients can cause: 20 per second for one message
 * and 500 in total, counted over ten seconds, so that no message suppresses another. The next
 * window's first line reports how many were dropped. Debug lines are not limited.
 */
export class BoundedLogger implements Logger {
  readonly #target: Logger
  readonly #clock: Clock
  readonly #linesMax: number
  readonly #onDropped: (count: number) => void
  readonly #lines = new Map<string, number>()
  #totalLines = 0
  #suppressed = 0
  #windowStartMs = Number.NEGATIVE_INFINITY

  constructor(
    target: Logger,
    clock: Clock,
    linesMax = LINES_MAX,
    onDropped = (count: number) => target.warn('LMQ7028: Log lines dropped: too many', { count })
  ) {
    this.#target = target
    this.#clock = clock
    this.#linesMax = linesMax
    this.#onDropped = onDropped
  }

  debug(message: string, fields?: LogFields): void {
    this.#target.debug(message, fields)
  }

  info(message: string, fields?: LogFields): void {
    if (this.#passes(message)) this.#target.info(message, fields)
  }

  warn(message: string, fields?: LogFields): void {
    if (this.#passes(message)) this.#target.warn(message, fields)
  }

  error(message: string, fields?: LogFields): void {
    if (this.#passes(message)) this.#target.error(message, fields)
  }

  #passes(message: string): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#windowStartMs >= WINDOW_MS) this.#nextWindow(nowMs)
    const lines = this.#lines.get(message) ?? 0
    // The limit of lines bounds the map too.
    if (this.#totalLines >= this.#linesMax || lines >= LINES_PER_MESSAGE_MAX) {
      this.#suppressed += 1
      return false
    }
    this.#lines.set(message, lines + 1)
    this.#totalLines += 1
    return true
  }

  #nextWindow(nowMs: number): void {
    if (this.#suppressed > 0) this.#onDropped(this.#suppressed)
    this.#windowStartMs = nowMs
    this.#lines.clear()
    this.#totalLines = 0
    this.#suppressed = 0
  }
}
