/**
 * Slows producers that fill the disks faster than retention frees them. A trim takes a checkpoint,
 * a move and a deletion on each member. If the disks reached their limit meanwhile, the sends to
 * all topics would be rejected, although there is nothing to wait for but that trim.
 */
import type { Clock } from '../../platform/index.ts'

/** Sends get the rate that would use up the remaining space in this time, ms. */
const HORIZON_MS = 1_000
/**
 * They get at least the rate that uses up the margin in this time, ms. If nothing can be freed,
 * they then end in a rejection that names the cause, instead of in timeouts. A higher rate would
 * outrun a trim whose checkpoint has to sync thousands of queues.
 */
const MARGIN_MS_MAX = 120_000
/** On a large disk, that rate would exceed the rate of a move. This one is 1 MiB a second. */
const BYTES_PER_MS_MIN = 1_049
/** Sends arrive in bursts, as their responses leave. So much unused time is credited, ms. */
const BURST_MS = 50
/** RocketMQ's clients wait 3 s for a response. */
const DELAY_MS_MAX = 1_000

export class SendThrottle {
  /** Whether sends must be reported to `delayMs`. */
  isOn = false
  readonly #clock: Clock
  #spareBytes = 0
  #bytesPerMsMin = 0
  /** Bytes that are too few yet to be worth a millisecond. */
  #unpaidBytes = 0
  /** Monotonic time at which all other bytes are paid for, ms. */
  #paidMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Sets the bytes that may be written before sends are rejected; infinite for no limit.
   * `marginBytes` is how many those are when a trim begins.
   */
  update(spareBytes: number, marginBytes: number): void {
    this.#spareBytes = spareBytes
    this.#bytesPerMsMin = Math.min(BYTES_PER_MS_MIN, marginBytes / MARGIN_MS_MAX)
    // The disk is read only now and then, so the count begins before the first trim is due.
    this.isOn = marginBytes > 0 && spareBytes < 2 * marginBytes
  }

  /** Counts a send. Returns the time for which its connection should not be read, ms. */
  delayMs(bytes: number): number {
    this.#spareBytes -= bytes
    this.#unpaidBytes += bytes
    const bytesPerMs = Math.max(this.#spareBytes / HORIZON_MS, this.#bytesPerMsMin)
    const costMs = this.#unpaidBytes / bytesPerMs
    if (costMs < 1) return 0
    this.#unpaidBytes = 0
    const nowMs = this.#clock.monotonicMs()
    // The pause before a send pays for it, so a producer below the rate is never delayed.
    const paidMs = Math.max(this.#paidMs, nowMs - Math.max(costMs, BURST_MS)) + costMs
    this.#paidMs = Math.min(paidMs, nowMs + DELAY_MS_MAX)
    return this.#paidMs - nowMs < 1 ? 0 : this.#paidMs - nowMs
  }
}
