import type { Clock } from '../../platform/index.ts'
import type { LatencySummary } from './types.ts'

/** An idle disk may have recovered, so a duration counts for this multiple of itself. */
const VALIDITY_FACTOR = 10
/** Time for which `sustainedMs` remains valid on an idle disk. */
const SUSTAINED_VALIDITY_MS = 60_000

/** Measures operations of one kind, of which one at a time is running (R-D9). */
export class Latency {
  readonly #clock: Clock
  #startedMs: number | null = null
  #lastMs = 0
  #previousMs = 0
  #lastEndMs = 0
  #count = 0
  #totalMs = 0
  #maxMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  begin(): void {
    this.#startedMs = this.#clock.monotonicMs()
  }

  end(): void {
    if (this.#startedMs === null) return
    this.#lastEndMs = this.#clock.monotonicMs()
    const ms = this.#lastEndMs - this.#startedMs
    this.#previousMs = this.#lastMs
    this.#lastMs = ms
    this.#startedMs = null
    this.#count += 1
    this.#totalMs += ms
    if (ms > this.#maxMs) this.#maxMs = ms
  }

  /**
   * Returns the duration of the last operation if it ended after `sinceMs` and is still valid, or
   * the age of the running one if that is longer.
   */
  currentMs(sinceMs: number): number {
    const nowMs = this.#clock.monotonicMs()
    const isValid =
      this.#lastEndMs >= sinceMs && nowMs - this.#lastEndMs <= VALIDITY_FACTOR * this.#lastMs
    return Math.max(isValid ? this.#lastMs : 0, nowMs - (this.#startedMs ?? nowMs))
  }

  /** Duration of the faster of the last two operations; 0 if they are old. */
  get sustainedMs(): number {
    const isValid = this.#clock.monotonicMs() - this.#lastEndMs <= SUSTAINED_VALIDITY_MS
    return isValid ? Math.min(this.#lastMs, this.#previousMs) : 0
  }

  /** Monotonic time at which the last completed operation began. */
  get lastStartMs(): number {
    return this.#lastEndMs - this.#lastMs
  }

  summary(): LatencySummary {
    return { count: this.#count, totalMs: this.#totalMs, maxMs: this.#maxMs }
  }
}
