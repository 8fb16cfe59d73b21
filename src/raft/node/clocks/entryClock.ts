import type { Clock } from '../../../platform/index.ts'
import type { ClockReading, GroupClock } from './groupClock.ts'

/** Maximum time that a downtime of all members adds to log time, regardless of the wall clocks. */
const DOWNTIME_MS_MAX = 120_000

/**
 * The time that a leader writes into its entries. It measures durations: it continues from the last
 * entry, whichever leader wrote that, with the leader's monotonic clock, and no wall clock affects
 * it. It equals the time of day only when the log begins, and falls behind while all machines are
 * suspended. Use `wallMs` for wall-clock times.
 */
export class EntryClock {
  readonly #clock: Clock
  readonly #group: GroupClock
  /**
   * With fractions, so that many entries within one ms do not slow it down. 0 if the log is empty.
   */
  #lastMs: number
  /** Monotonic time at which the last entry was written or received, or the node opened. */
  #lastSeenMs: number
  /** Whether an entry was written or received since the start. */
  #isRunning = false

  constructor(clock: Clock, group: GroupClock, lastEntryTimeMs: number) {
    this.#clock = clock
    this.#group = group
    this.#lastMs = lastEntryTimeMs
    this.#lastSeenMs = clock.monotonicMs()
  }

  /** Continues from an entry of another leader. */
  received(entryTimeMs: number): void {
    this.#lastMs = entryTimeMs
    this.#lastSeenMs = this.#clock.monotonicMs()
    this.#isRunning = true
  }

  /** Returns the time that an entry would get now. */
  now(): number {
    return Math.floor(this.#time())
  }

  /** Returns the time for the entry that is written now. */
  next(): number {
    this.#lastMs = this.#time()
    this.#lastSeenMs = this.#clock.monotonicMs()
    this.#isRunning = true
    return Math.floor(this.#lastMs)
  }

  /**
   * Returns the time of day according to a majority of the voters' clocks. It jumps in either
   * direction when they do.
   */
  wallMs(): number {
    return this.#group.now(this.#logMs)
  }

  /** Returns how far a member's clock is ahead of `wallMs`, ms; null if that is not known yet. */
  aheadMs(reading: ClockReading): number | null {
    return this.#group.aheadMs(reading, this.#logMs)
  }

  get #logMs(): number {
    return this.#lastMs === 0 ? Number.NEGATIVE_INFINITY : this.#extrapolatedMs()
  }

  #extrapolatedMs(): number {
    return this.#lastMs + this.#clock.monotonicMs() - this.#lastSeenMs
  }

  #time(): number {
    if (this.#isRunning) return this.#extrapolatedMs()
    const wallMs = this.wallMs()
    if (this.#lastMs === 0) return wallMs
    return Math.min(Math.max(wallMs, this.#lastMs), this.#lastMs + DOWNTIME_MS_MAX)
  }
}
