/** A timer that can be cancelled. */
export interface Timer {
  /** Prevents further calls of the callback. May be called twice. */
  cancel(): void
}

/** Source of all time in the program, so that a simulation can control it. */
export interface Clock {
  /**
   * Wall clock, ms since 1970. May jump in either direction. Use it for timestamps in messages and
   * for display.
   */
  wallMs(): number
  /** Monotonic clock in ms with fractions, from an arbitrary start. For durations. */
  monotonicMs(): number
  /**
   * Calls back once, after at least `delayMs` (>= 0). `dueInMs` is the time until the work that the
   * callback polls for is due, so that a test cluster's clock can skip ahead to it.
   */
  after(delayMs: number, callback: () => void, dueInMs?: number): Timer
  /** Calls back every `periodMs` (>= 1) until cancelled. Missed calls are skipped. */
  every(periodMs: number, callback: () => void): Timer
  /** Calls back once at the end of this event loop tick, after all readable sockets were read. */
  atTickEnd(callback: () => void): void
}
