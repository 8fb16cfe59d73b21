import type { Clock, Timer } from '../../platform/index.ts'

/** Longest interval between two entries that is enforced, ms. */
const INTERVAL_MS_MAX = 4
/** Timers cannot wait for less, ms. */
const WAIT_MS_MIN = 1
/** After so many waits in a row that no other send has joined, none waits for `BACKOFF_MS`. */
const FUTILE_WAITS_MAX = 8
const BACKOFF_MS = 2_000

/**
 * Keeps a minimum interval between small entries, so that independent producers share one. Each
 * send limits that interval (`AppendWaiter.lingerMs`), and the first one after a pause never waits.
 */
export class EntrySpacing {
  readonly #clock: Clock
  /** Called when the batch need not wait any more. */
  readonly #complete: () => void
  /** Interval that all writes of the open batch allow, ms. */
  #intervalMs = INTERVAL_MS_MAX
  /** Monotonic time at which the last batch was closed, ms. */
  #closedMs = Number.NEGATIVE_INFINITY
  #timer: Timer | null = null
  #futileWaits = 0
  #backoffUntilMs = 0

  constructor(clock: Clock, complete: () => void) {
    this.#clock = clock
    this.#complete = complete
  }

  /** Records that a write has joined the open batch, which may delay it by `lingerMs`. */
  joined(lingerMs: number): void {
    if (this.#timer !== null) this.#futileWaits = 0
    if (lingerMs >= this.#intervalMs) return
    this.#intervalMs = lingerMs
    if (this.#timer === null) return
    this.#cancel()
    this.#complete()
  }

  /** Returns whether the open batch must wait. If so, `complete` is called later. */
  holds(): boolean {
    if (this.#timer !== null) return true
    if (this.#intervalMs < WAIT_MS_MIN) return false
    const nowMs = this.#clock.monotonicMs()
    const leftMs = this.#closedMs + this.#intervalMs - nowMs
    if (leftMs < WAIT_MS_MIN || nowMs < this.#backoffUntilMs) return false
    // A lone producer may use many connections in turn.
    if (++this.#futileWaits > FUTILE_WAITS_MAX) {
      this.#futileWaits = 0
      this.#backoffUntilMs = nowMs + BACKOFF_MS
      return false
    }
    this.#timer = this.#clock.after(Math.round(leftMs), this.#timedOut)
    return true
  }

  /** Records that the open batch was closed. */
  closed(): void {
    if (this.#timer !== null) this.#complete()
    this.#cancel()
    this.#intervalMs = INTERVAL_MS_MAX
    this.#closedMs = this.#clock.monotonicMs()
  }

  #cancel(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  readonly #timedOut = (): void => {
    this.#timer = null
    this.#intervalMs = 0
    this.#complete()
  }
}
