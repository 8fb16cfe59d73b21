/**
 * Pace of store times while they are ahead of the time of day. Durations that count from a store
 * time, such as delay levels, are then off by a tenth at most.
 */
const PACE = 0.9

/** Smaller leads of the store time are no sign of a wrong clock, ms. */
const WRONG_MS = 60_000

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
 * The group's times of day, ms since 1970. Store times follow the time of day but never go back:
 * after most clocks were set back, they continue from the last store time until the time of day has
 * caught up.
 */
export class Dates {
  readonly #node: () => Clocks
  readonly #applied: { readonly stored: StoredAt }
  /** Times of the last message that this leader wrote or found. */
  #last: StoredAt = { storeMs: 0, logMs: 0 }
  /** Clocks when the present correction was noticed; null if there is none. */
  #noticed: { wallMs: number; logMs: number; aheadMs: number } | null = null

  constructor(node: () => Clocks, applied: { readonly stored: StoredAt }) {
    this.#node = node
    this.#applied = applied
  }

  /**
   * Returns the time of day by the median of the members' wall clocks. It steps in both directions
   * when they do.
   */
  wallMs(): number {
    return this.#node().wallMs()
  }

  /** Returns the store time that a message would get now. Leader only. */
  storeMs(): number {
    return Math.floor(this.#storeMs(this.#node().timeMs()))
  }

  /**
   * Returns how far store times are ahead because the clocks were set back by more than a minute,
   * and the time of day and log time at which this was noticed; null if they are not. Leader only.
   */
  correction(): { wallMs: number; logMs: number; aheadMs: number } | null {
    const wallMs = this.wallMs()
    const aheadMs = this.storeMs() - wallMs
    if (aheadMs <= WRONG_MS) this.#noticed = null
    else if (this.#noticed === null || aheadMs > this.#noticed.aheadMs + WRONG_MS)
      this.#noticed = { wallMs, logMs: this.#node().timeMs(), aheadMs }
    else this.#noticed.aheadMs = aheadMs
    return this.#noticed
  }

  /** Returns a store time that no message exceeds which this node has applied, as any member. */
  reachedMs(): number {
    return Math.max(this.storeMs(), Math.ceil(this.#applied.stored.storeMs))
  }

  /** Called when this node has become leader and has applied all earlier entries. */
  begin(): void {
    const { stored } = this.#applied
    const wallMs = this.wallMs()
    // After a start of the whole group, the log's time may have gone ahead by two minutes within a
    // second (`EntryClock`). Store times must not follow it unless the time of day is behind them.
    const isBehind = wallMs <= stored.storeMs
    this.#last = isBehind ? stored : { storeMs: wallMs, logMs: this.#node().timeMs() }
  }

  /**
   * Returns the store time for the messages of an entry written now, at `logMs` by the log's time.
   */
  nextStoreMs(logMs: number): number {
    // Keep the fraction: otherwise many entries within one millisecond would hold the store time
    // back.
    const storeMs = this.#storeMs(logMs)
    this.#last = { storeMs, logMs }
    return Math.floor(storeMs)
  }

  /** Called when the leader writes messages that have a store time already. */
  copied(stored: StoredAt): void {
    this.#last = stored
  }

  #storeMs(logMs: number): number {
    const { storeMs, logMs: sinceMs } = this.#last
    return Math.max(this.wallMs(), storeMs + Math.max(0, logMs - sinceMs) * PACE)
  }
}
