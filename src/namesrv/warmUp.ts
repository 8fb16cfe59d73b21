import { type Clock, pause } from '../platform/index.ts'
import type { NamesrvConfig } from './config.ts'

/**
 * Time in which running brokers find a restarted name server, ms. They retry every second, and
 * clients wait three for a response.
 */
const SETTLING_MS = 2_000
/**
 * A running leader that registers later than this has not noticed the restart, as after a power
 * loss, ms. The others then come with their next periodic registration. A new group whose first
 * election was late looks the same.
 */
const UNNOTICED_MS = 5_000
const POLL_MS = 20
const HELD_REQUESTS_MAX = 10_000

/**
 * The time after a name server's start in which a missing topic may belong to a broker that has
 * not registered yet. It ends soon after the first leader has, or after `waitSecondsForService`.
 */
export class WarmUp {
  readonly #clock: Clock
  readonly #config: NamesrvConfig
  readonly #hasAllGroups: () => boolean
  readonly #startedMs: number
  /** Monotonic time by which all leaders should have followed the first one, ms. */
  #settledMs: number | null = null
  #awaitsAllGroups = false
  #held = 0

  constructor(clock: Clock, config: NamesrvConfig, hasAllGroups: () => boolean) {
    this.#clock = clock
    this.#config = config
    this.#hasAllGroups = hasAllGroups
    this.#startedMs = clock.monotonicMs()
  }

  get isOver(): boolean {
    const limitMs = this.#startedMs + this.#config.values.waitSecondsForService * 1_000
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= limitMs) return true
    return nowMs >= (this.#settledMs ?? limitMs) && (!this.#awaitsAllGroups || this.#hasAllGroups())
  }

  /** Records a leader's registration. RocketMQ's brokers report no uptime. */
  leaderRegistered(uptimeMs: number | undefined): void {
    if (this.#settledMs !== null) return
    const nowMs = this.#clock.monotonicMs()
    const ownUptimeMs = nowMs - this.#startedMs
    this.#settledMs = nowMs + SETTLING_MS
    if (uptimeMs === undefined) return
    // If the first leader started after this server, the whole cluster is starting.
    if (uptimeMs <= ownUptimeMs) this.#settledMs = nowMs
    else this.#awaitsAllGroups = ownUptimeMs > UNNOTICED_MS
  }

  /**
   * Resolves when `isKnown`, or when no registration is imminent. A consumer of the Go client fails
   * to start after any error, so a late route serves it better.
   */
  async hold(isKnown: () => boolean): Promise<void> {
    if (this.#held >= HELD_REQUESTS_MAX) return
    const untilMs = this.#settledMs ?? this.#startedMs + SETTLING_MS
    this.#held += 1
    while (!isKnown() && !this.isOver && this.#clock.monotonicMs() < untilMs)
      await pause(this.#clock, POLL_MS)
    this.#held -= 1
  }
}
