import type { NodeId } from './types.ts'

/** The backoff doubles this many times at most. */
const DOUBLINGS_MAX = 4
/** Failures are forgotten this many initial backoffs after the last backoff ended. */
const MEMORY_BACKOFFS = 10
/** A restart may have removed the cause, so it divides the remaining backoff by this. */
const RESTART_DIVISOR = 12
/** Recent terms are counted in a leaky bucket, which loses this many per initial backoff. */
const LEAK_TERMS = 3
/** A group with more recent terms than this is unstable. A failover and its failback are not. */
const STABLE_TERMS_MAX = 2
/** The bucket's capacity, so that a long outage does not delay a failback for longer. */
const RECENT_TERMS_MAX = 6

interface Failures {
  readonly count: number
  /** Those of `count` that were terms which ended without a transfer. */
  readonly outages: number
  readonly lastTick: number
  untilTick: number
}

/**
 * The members' failed terms and failed transfers, as this node saw them, across terms (R-T3). The
 * first failure has no effect. From the second on, the member has a backoff that doubles each time.
 * All times are in ticks.
 */
export class LeaderBackoff {
  readonly #initialTicks: number
  readonly #failures = new Map<NodeId, Failures>()
  /** The last known leader, unless it has transferred leadership. */
  #leader: { readonly id: NodeId; readonly term: number } | null = null
  /** The target of a transfer that has begun its election and has not won yet. */
  #successor: NodeId | null = null
  #lastTerm: number | null = null
  #recentTerms = { count: 0, tick: 0 }

  constructor(initialTicks: number) {
    this.#initialTicks = initialTicks
  }

  /**
   * Records the leader of a term. Its predecessor failed, unless it transferred leadership. So did
   * the target of that transfer, if another member won.
   */
  elected(id: NodeId, term: number, nowTick: number): void {
    if (this.#leader?.term === term) return
    if (this.#leader !== null) this.failed(this.#leader.id, nowTick, this.#successor === null)
    if (this.#successor !== null && this.#successor !== id) this.failed(this.#successor, nowTick)
    this.#successor = null
    this.#leader = { id, term }
    // Skipped terms may be split votes, but also old ones or those of a forced recovery.
    const terms = Math.min(term - (this.#lastTerm ?? term), STABLE_TERMS_MAX)
    const count = this.#recentTermsAt(nowTick) + terms
    this.#recentTerms = { count: Math.min(count, RECENT_TERMS_MAX), tick: nowTick }
    this.#lastTerm = term
  }

  /** Whether so many terms began recently that a leader that commits should stay (R-T6). */
  isUnstable(nowTick: number): boolean {
    return this.#recentTermsAt(nowTick) > STABLE_TERMS_MAX
  }

  #recentTermsAt(nowTick: number): number {
    const { count, tick } = this.#recentTerms
    return Math.max(0, count - (LEAK_TERMS * (nowTick - tick)) / this.#initialTicks)
  }

  /** Records that the leader transfers leadership, which is a failure only if it `isDegraded`. */
  transferred(target: NodeId, isDegraded: boolean): void {
    this.#successor = target
    if (!isDegraded) this.#leader = null
  }

  failed(id: NodeId, nowTick: number, isOutage = false): void {
    const count = this.failuresOf(id, nowTick) + 1
    const outages = (count === 1 ? 0 : this.#failures.get(id)!.outages) + Number(isOutage)
    const ticks = count < 2 ? 0 : this.#initialTicks * 2 ** Math.min(count - 2, DOUBLINGS_MAX)
    for (const known of this.#failures.keys())
      if (this.failuresOf(known, nowTick) === 0) this.#failures.delete(known)
    this.#failures.set(id, { count, outages, lastTick: nowTick, untilTick: nowTick + ticks })
  }

  restarted(id: NodeId, nowTick: number): void {
    this.#recentTerms = { count: 0, tick: nowTick }
    const failures = this.#failures.get(id)
    if (failures === undefined || failures.untilTick <= nowTick) return
    failures.untilTick = nowTick + Math.floor((failures.untilTick - nowTick) / RESTART_DIVISOR)
  }

  failuresOf(id: NodeId, nowTick: number): number {
    const failures = this.#failures.get(id)
    if (failures === undefined) return 0
    return nowTick < failures.untilTick + MEMORY_BACKOFFS * this.#initialTicks ? failures.count : 0
  }

  /** Whether a member that does not lead now has failed recently, or was the last known leader. */
  hasLostTerm(id: NodeId, nowTick: number): boolean {
    return this.#leader?.id === id || this.failuresOf(id, nowTick) > 0
  }

  /** Returns the rest of the member's backoff; 0 if it has none. */
  remainingTicks(id: NodeId, nowTick: number): number {
    return Math.max(0, (this.#failures.get(id)?.untilTick ?? 0) - nowTick)
  }

  /**
   * Counts the failures of all members whose last one is less than an initial backoff ago. Omits
   * outages, which do not show whether a transfer helps.
   */
  recentFailures(nowTick: number): number {
    let sum = 0
    for (const { count, outages, lastTick } of this.#failures.values())
      if (nowTick - lastTick < this.#initialTicks) sum += count - outages
    return sum
  }
}
