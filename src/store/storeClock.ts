/**
 * Rate at which store times advance while they are ahead of the wall clock. Durations that count
 * from a store time, such as delay levels, are then off by at most a tenth.
 */
const SLEW_RATE = 0.9

/** Store times may be this far ahead without indicating a wrong clock, ms. */
const CLOCK_SKEW_TOLERANCE_MS = 60_000

/** Times of the last applied message. */
export interface StoredAt {
  readonly storeMs: number
  /** Log time of its entry, ms. */
  readonly logMs: number
}

/** Clocks of the Raft node. */
interface Clocks {
  timeMs(): number
  wallMs(): number
}

/**
 * The group's wall-clock times, ms since 1970. Store times follow the wall clock but never
 * decrease: after most clocks were set back, they continue from the last store time until the wall
 * clock has caught up.
 */
export class StoreClock {
  readonly #node: () => Clocks
  readonly #applied: { readonly stored: StoredAt }
  /** Times of the last message that this leader wrote or found. */
  #last: StoredAt = { storeMs: 0, logMs: 0 }
  /** The clocks when the current correction was detected; null if there is none. */
  #detected: { wallMs: number; logMs: number; aheadMs: number } | null = null

  constructor(node: () => Clocks, applied: { readonly stored: StoredAt }) {
    this.#node = node
    this.#applied = applied
  }

  /** Returns the median of the members' wall clocks. It steps in both directions when they do. */
  wallMs(): number {
    return this.#node().wallMs()
  }

  /** Returns the store time that a message would get now. Leader only. */
  storeMs(): number {
    return Math.floor(this.#storeMs(this.#node().timeMs()))
  }

  /**
   * Returns how far store times are ahead because the clocks were set back by more than a minute,
   * with the wall-clock time and log time at which this was detected. Returns null if they are not
   * ahead. Leader only.
   */
  correction(): { wallMs: number; logMs: number; aheadMs: number } | null {
    const wallMs = this.wallMs()
    const aheadMs = this.storeMs() - wallMs
    if (aheadMs <= CLOCK_SKEW_TOLERANCE_MS) this.#detected = null
    else if (this.#detected === null || aheadMs > this.#detected.aheadMs + CLOCK_SKEW_TOLERANCE_MS)
      this.#detected = { wallMs, logMs: this.#node().timeMs(), aheadMs }
    else this.#detected.aheadMs = aheadMs
    return this.#detected
  }

  /**
   * Returns an upper bound for the store times of all messages that this node has applied, in any
   * role.
   */
  maxStoreTimeMs(): number {
    return Math.max(this.storeMs(), Math.ceil(this.#applied.stored.storeMs))
  }

  /** Called when this node has become leader and has applied all earlier entries. */
  begin(): void {
    const { stored } = this.#applied
    const wallMs = this.wallMs()
    // After the whole group has restarted, the log time may have jumped ahead by two minutes within
    // a second (`EntryClock`). Store times must not follow it unless the wall clock lags behind
    // them.
    const isBehind = wallMs <= stored.storeMs
    this.#last = isBehind ? stored : { storeMs: wallMs, logMs: this.#node().timeMs() }
  }

  /**
   * Returns the store time for the messages of an entry written now, at log time `logMs`.
   */
  nextStoreMs(logMs: number): number {
    // Keep the fraction: otherwise many entries within one millisecond would hold the store time
    // back.
    const storeMs = this.#storeMs(logMs)
    // If the thread was preempted since it read `logMs`, later store times would count that pause
    // twice, and delayed messages would be delivered early.
    const hasJumped = storeMs - this.#last.storeMs > logMs - this.#last.logMs + 1
    this.#last = { storeMs, logMs: hasJumped ? this.#node().timeMs() : logMs }
    return Math.floor(storeMs)
  }

  /** Called when the leader writes messages that have a store time already. */
  copied(stored: StoredAt): void {
    this.#last = stored
  }

  #storeMs(logMs: number): number {
    const { storeMs, logMs: sinceMs } = this.#last
    return Math.max(this.wallMs(), storeMs + Math.max(0, logMs - sinceMs) * SLEW_RATE)
  }
}
