import type { Clock } from '../../../platform/index.ts'

/** Interval between comparisons with the other clocks. */
const PERIOD_MS = 500
/** The same while a missing reading could settle a disagreement. A new leader needs it at once. */
const UNSETTLED_PERIOD_MS = 1
/** Differences up to this are ignored: monotonic clocks drift between two replies of a peer. */
const SLACK_MS = 100

/**
 * Offset of a peer's wall clock from this node's monotonic clock, in ms. The true value lies
 * between the two bounds.
 */
export interface ClockReading {
  readonly minMs: number
  readonly maxMs: number
}

/**
 * The group's time of day: the median of the voters' wall clocks. One wrong clock does no harm,
 * even on the leader, and a jump of a majority of the clocks (sleep, NTP) takes effect immediately,
 * in either direction.
 *
 * A voter without a reading votes for "no change", and so does one extra vote if the number is
 * even: of two clocks that disagree, the one that did not jump wins. Until the clocks have decided
 * for the first time, "no change" is log time, or the earlier clock if the log is empty.
 */
export class GroupClock {
  readonly #clock: Clock
  /** One for each other voter; null if it has not responded recently. */
  readonly #readings: () => readonly (ClockReading | null)[]
  /** Bounds for the offset of this node's wall clock from its monotonic clock. */
  #minMs = Number.NEGATIVE_INFINITY
  #maxMs = Number.POSITIVE_INFINITY
  #nextComparisonMs = Number.NEGATIVE_INFINITY
  #hasMajorityResponded = false
  /** A restarted member's log time is stale until it catches up, so it must not be kept. */
  #followsLog = true

  constructor(clock: Clock, readings: () => readonly (ClockReading | null)[]) {
    this.#clock = clock
    this.#readings = readings
  }

  /** Returns ms since 1970. `logMs` is the log time, minus infinity if the log is empty. */
  now(logMs: number): number {
    const nowMs = this.#clock.monotonicMs()
    const wallMs = this.#clock.wallMs()
    const ownMs = wallMs - nowMs
    if (!this.#hasMajorityResponded || nowMs >= this.#nextComparisonMs)
      this.#compare(nowMs, ownMs, logMs)
    const offsetMs = this.#median(ownMs)
    if (offsetMs === ownMs || offsetMs === Number.NEGATIVE_INFINITY) return wallMs
    return Math.floor(nowMs + offsetMs)
  }

  /** Returns how far a clock is ahead of `now`, ms; null until a majority has responded. */
  aheadMs({ minMs, maxMs }: ClockReading, logMs: number): number | null {
    const offsetMs = this.now(logMs) - this.#clock.monotonicMs()
    if (!this.#hasMajorityResponded) return null
    if (minMs <= offsetMs && offsetMs <= maxMs) return 0
    return Math.round((minMs > offsetMs ? minMs : maxMs) - offsetMs)
  }

  /** Returns the median of this node's clock and its peers' clocks. */
  #median(ownMs: number): number {
    return Math.min(Math.max(ownMs, this.#minMs), this.#maxMs)
  }

  #compare(nowMs: number, ownMs: number, logMs: number): void {
    const unchangedMs = this.#followsLog ? logMs - nowMs : this.#median(ownMs)
    const unchanged = { minMs: unchangedMs, maxMs: unchangedMs }
    const readings = this.#readings()
    const votes = readings.map(reading =>
      reading === null
        ? unchanged
        : { minMs: reading.minMs - SLACK_MS, maxMs: reading.maxMs + SLACK_MS }
    )
    if (votes.length % 2 === 1) votes.push(unchanged)
    const half = votes.length / 2
    const ascending = (a: number, b: number): number => a - b
    const min = votes.map(({ minMs }) => minMs).sort(ascending)
    const max = votes.map(({ maxMs }) => maxMs).sort(ascending)
    this.#minMs = min[half - 1] ?? Number.NEGATIVE_INFINITY
    this.#maxMs = max[half] ?? Number.POSITIVE_INFINITY
    const isUnsettled =
      readings.includes(null) &&
      votes.some(vote => vote !== unchanged && (ownMs < vote.minMs || ownMs > vote.maxMs))
    this.#nextComparisonMs = nowMs + (isUnsettled ? UNSETTLED_PERIOD_MS : PERIOD_MS)
    const responded = 1 + readings.filter(reading => reading !== null).length
    if (2 * responded > 1 + readings.length) this.#hasMajorityResponded = true
    if (this.#hasMajorityResponded && this.#median(ownMs) !== unchangedMs) this.#followsLog = false
  }
}
