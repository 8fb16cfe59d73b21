/**
 * Gives sends priority over consumers of tiered storage. A consumer that lags far behind uses all
 * the CPU it can get, so a leader rate-limits its downloads while it accepts sends.
 */
import type { TieredHost } from '../store/parts.ts'

/** Below this send rate, downloads are not limited. */
const SENDS_PER_SECOND_MIN = 50
const SAMPLE_MS = 250
/** Each consumer may read this many times as fast as the log grows, or it would never catch up. */
const CATCH_UP_FACTOR = 2
/** Maximum delay of a download, so that its pull gets a response in time, ms. */
const DELAY_MS_MAX = 1_000

export type LimiterHost = Pick<TieredHost, 'counters' | 'node' | 'platform'>

export class DownloadLimiter {
  readonly #host: LimiterHost
  readonly #limit: () => number
  #sample: { atMs: number; messages: number; bytes: number }
  #sent = { messagesPerSecond: 0, bytesPerSecond: 0 }
  /** Monotonic time at which the next download may start, ms. */
  #nextStartMs = 0

  /** `limit` returns bytes a second; 0 for none. */
  constructor(host: LimiterHost, limit: () => number) {
    this.#host = host
    this.#limit = limit
    this.#sample = { atMs: host.platform.clock.monotonicMs(), messages: 0, bytes: 0 }
  }

  /** Whether consumers are being throttled, so that little read-ahead is needed. */
  get isSlow(): boolean {
    return this.#isOn() && CATCH_UP_FACTOR * this.#sent.bytesPerSecond <= this.#limit()
  }

  /**
   * Accounts for a download and returns how long it must wait, ms. While it waits, its
   * consumer falls behind by the log's growth, and then advances by `logFactor` times its bytes.
   */
  delayMs(bytes: number, logFactor: number): number {
    if (!this.#isOn()) return 0
    const nowMs = this.#host.platform.clock.monotonicMs()
    const catchUpMs = (1000 * logFactor * bytes) / (CATCH_UP_FACTOR * this.#sent.bytesPerSecond)
    const delayMs = Math.min(Math.max(0, this.#nextStartMs - nowMs), catchUpMs, DELAY_MS_MAX)
    this.#nextStartMs = nowMs + delayMs + (1000 * bytes) / this.#limit()
    return delayMs
  }

  #isOn(): boolean {
    const { counters, node, platform } = this.#host
    const atMs = platform.clock.monotonicMs()
    const seconds = (atMs - this.#sample.atMs) / 1000
    if (seconds * 1000 >= SAMPLE_MS) {
      const { putMessages: messages, putBytes: bytes } = counters
      this.#sent = {
        messagesPerSecond: (messages - this.#sample.messages) / seconds,
        bytesPerSecond: (bytes - this.#sample.bytes) / seconds
      }
      this.#sample = { atMs, messages, bytes }
    }
    return this.#limit() > 0 && this.#sent.messagesPerSecond >= SENDS_PER_SECOND_MIN && node().ready
  }
}
