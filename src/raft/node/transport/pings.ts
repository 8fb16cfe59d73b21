import type { ClockReading } from '../clocks/groupClock.ts'

export const PING_PERIOD_MS = 1000
/** Number of pings whose median is the round-trip time. */
const SAMPLES = 5

/**
 * The pings of one connection. They measure its round-trip time and the peer's clock, and detect a
 * dead connection. A ping may wait behind entries for long, so any received byte is a sign of life
 * (R-E15). Times are monotonic, in ms.
 */
export class Pings {
  /** Send times of the pings without a pong, oldest first. */
  readonly #pendingMs: number[] = []
  /** The last round-trip times, oldest first. */
  readonly #roundTripsMs: number[] = []
  #clockReading: ClockReading | null = null
  /** Pings since the last received byte. Counting them discounts this process's own stalls. */
  #silentPeriods = 0

  /** Time without a received byte, in whole ping periods. */
  get silentMs(): number {
    return this.#silentPeriods * PING_PERIOD_MS
  }

  /** null if the peer does not report its time, or has not responded lately. */
  get clockReading(): ClockReading | null {
    return this.#pendingMs.length <= 1 ? this.#clockReading : null
  }

  /** Returns the median of the last pings. One that is a period overdue counts with its age. */
  roundTripMs(nowMs: number): number {
    const agesMs = this.#pendingMs.map(sentMs => nowMs - sentMs).filter(ms => ms >= PING_PERIOD_MS)
    const samples = [...this.#roundTripsMs, ...agesMs.reverse()].slice(-SAMPLES)
    return samples.sort((a, b) => a - b)[(samples.length - 1) >> 1] ?? 0
  }

  get lastRoundTripMs(): number {
    return this.#roundTripsMs.at(-1) ?? 0
  }

  sent(nowMs: number): void {
    this.#pendingMs.push(nowMs)
    this.#silentPeriods += 1
  }

  bytesReceived(): void {
    this.#silentPeriods = 0
  }

  /** Records a pong with the peer's wall clock, which is 0 if unknown. */
  pong(wallMs: number, nowMs: number): void {
    const sentMs = this.#pendingMs.shift()
    if (sentMs === undefined) return
    if (this.#roundTripsMs.push(nowMs - sentMs) > SAMPLES) this.#roundTripsMs.shift()
    if (wallMs !== 0) this.#clockReading = { minMs: wallMs - nowMs, maxMs: wallMs - sentMs }
  }
}
