import type { Clock, Timer } from '../../platform/index.ts'

/** Longest interval between two entries that is enforced, ms. */
const INTERVAL_MS_MAX = 4
/** Timers cannot wait for less, ms. */
const WAIT_MS_MIN = 1
/** After so many waits in a row that no other send has joined, none waits for `BACKOFF_MS`. */
const FUTILE_WAITS_MAX = 8
const BACKOFF_MS = 2_000
/**
 * The leader counts as busy from this number of writes in `WINDOW_MS`, which is 400 a second. Below
 * that, few would share an entry, and the wait would only add to their latency.
 */
const BUSY_WRITES_MIN = 100
const WINDOW_MS = 250

/**
 * Keeps a minimum interval between small entries, so that independent producers share one. Each
 * send limits that interval (`AppendWaiter.lingerMs`), and the first one after a pause never waits.
 * None waits unless the leader is busy.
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
  /** Writes since `#windowStartMs`. */
  #writes = 0
  #windowStartMs = Number.NEGATIVE_INFINITY
  #isBusy = false

  constructor(clock: Clock, complete: () => void) {
    this.#clock = clock
    this.#complete = complete
  }

  /** Whether the last window had `BUSY_WRITES_MIN` writes. */
  get isBusy(): boolean {
    return this.#isBusy
  }

  /** Records that a write has joined the open batch, which may delay it by `lingerMs`. */
  joined(lingerMs: number): void {
    this.#writes += 1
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
    if (!this.#isBusy || this.#intervalMs < WAIT_MS_MIN) return false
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
    const windows = (this.#closedMs - this.#windowStartMs) / WINDOW_MS
    if (windows < 1) return
    this.#isBusy = this.#writes >= BUSY_WRITES_MIN * windows
    this.#writes = 0
    this.#windowStartMs = this.#closedMs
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
