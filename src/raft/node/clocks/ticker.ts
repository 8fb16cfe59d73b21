import type { Clock, Timer } from '../../../platform/index.ts'

/**
 * Maximum ticks per callback, so that a stall of this process is not mistaken for a leader timeout.
 */
const TICKS_MAX = 2

/**
 * Converts time into ticks and discounts this process's own stalls: they count as two ticks at
 * most, and after a late callback the sockets are read first.
 */
export class Ticker {
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #tick: (ticks: number) => void
  #timer: Timer | null = null
  #lastMs = 0

  constructor(clock: Clock, tickMs: number, tick: (ticks: number) => void) {
    this.#clock = clock
    this.#tickMs = tickMs
    this.#tick = tick
  }

  start(): void {
    this.#lastMs = this.#clock.monotonicMs()
    this.#timer = this.#clock.every(this.#tickMs, () => this.#onTimer())
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  #onTimer(): void {
    const nowMs = this.#clock.monotonicMs()
    const passed = Math.floor((nowMs - this.#lastMs) / this.#tickMs)
    if (passed === 0) return
    this.#lastMs = passed > TICKS_MAX ? nowMs : this.#lastMs + passed * this.#tickMs
    const ticks = Math.min(passed, TICKS_MAX)
    if (passed <= TICKS_MAX) {
      this.#tick(ticks)
      return
    }
    // Runs at least one poll phase before the decision.
    this.#clock.atTickEnd(() =>
      this.#clock.atTickEnd(() => {
        if (this.#timer !== null) this.#tick(ticks)
      })
    )
  }
}
