import type { Clock } from '../../../platform/index.ts'
import type { Caller } from '../../core/caller.ts'

const PRUNE_EVERY_MS = 10_000
/** How long an operator's reset is expected to return as a commit, in ms. */
const RESET_MS = 60_000
/** No queue has this name. */
const LEADERSHIP = ''

/**
 * Decides whether a commit certainly arrived in the order in which its client sent it. Only such a
 * commit may move an offset back: a client without a response continues at another member, while a
 * partition may delay its earlier commits until it heals.
 *
 * - A commit that another member forwarded is never certain, as either connection may have delayed
 *   it.
 * - A direct commit may be older than this leadership, or than a forwarded commit for the same
 *   queue. It is not if its connection was opened later, or if the server's idle time has passed,
 *   as the server closes a connection that was silent for that long.
 *
 * After a stall, the event loop finds new connections and data of older ones at once, in any order.
 * So a connection counts as later only after a whole event loop tick, which accepts all pending
 * connections. (Not covered: a connection whose last handshake packet the network delays; the
 * client considers it open.)
 *
 * An operator's reset may move an offset back by any route: consumers that are notified of it
 * commit it themselves, over connections that may be older than this leadership.
 */
export class CommitOrder {
  readonly #clock: Clock
  readonly #idleMs: () => number
  /**
   * Start of the leadership, and times of the last forwarded commits by queue, in monotonic ms;
   * infinite until the tick has ended.
   */
  readonly #uncertainMs = new Map<string, number>()
  /** Entries of `#uncertainMs` from this event loop tick, and from the previous one. */
  #currentTickKeys = new Set<string>()
  #previousTickKeys = new Set<string>()
  #prunedMs = Number.NEGATIVE_INFINITY
  /** Offsets that consumers were instructed to commit, by queue. */
  readonly #resets = new Map<string, { offset: number; untilMs: number }>()

  /** `idleMs` returns the silence after which the server closes a client's connection. */
  constructor(clock: Clock, idleMs: () => number) {
    this.#clock = clock
    this.#idleMs = idleMs
  }

  /** Starts a leader term. */
  onBecameLeader(): void {
    this.#uncertainMs.clear()
    this.#markUncertain(LEADERSHIP)
  }

  /** Records the commit for the group's queue `key`. Returns whether it is certainly in order. */
  isInOrder({ forwarded, connection, heldMs }: Caller, key: string): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (forwarded) {
      this.#prune(nowMs)
      this.#markUncertain(key)
      return false
    }
    const uncertainMs = Math.max(this.#uncertainSince(LEADERSHIP), this.#uncertainSince(key))
    return (
      heldMs === 0 && (connection.openedMs > uncertainMs || nowMs - uncertainMs > this.#idleMs())
    )
  }

  /** Records that consumers were instructed to reset the group's queue `key` to `offset`. */
  expectReset(key: string, offset: number): void {
    const nowMs = this.#clock.monotonicMs()
    for (const [resetKey, { untilMs }] of this.#resets) {
      // The oldest come first.
      if (untilMs > nowMs) break
      this.#resets.delete(resetKey)
    }
    this.#resets.delete(key)
    this.#resets.set(key, { offset, untilMs: nowMs + RESET_MS })
  }

  /** Returns whether the commit performs a reset. The next commit of the queue does not. */
  isReset(key: string, offset: number): boolean {
    const reset = this.#resets.get(key)
    if (reset?.offset !== offset || reset.untilMs <= this.#clock.monotonicMs()) return false
    this.#resets.delete(key)
    return true
  }

  #uncertainSince(key: string): number {
    return this.#uncertainMs.get(key) ?? Number.NEGATIVE_INFINITY
  }

  #markUncertain(key: string): void {
    this.#uncertainMs.set(key, Number.POSITIVE_INFINITY)
    if (this.#currentTickKeys.size + this.#previousTickKeys.size === 0)
      this.#clock.atTickEnd(() => this.#tickEnded())
    this.#currentTickKeys.add(key)
  }

  /** Ends a tick: connections that were pending at the last call have been accepted by now. */
  #tickEnded(): void {
    const nowMs = this.#clock.monotonicMs()
    for (const key of this.#previousTickKeys)
      if (!this.#currentTickKeys.has(key)) this.#uncertainMs.set(key, nowMs)
    this.#previousTickKeys = this.#currentTickKeys
    this.#currentTickKeys = new Set()
    if (this.#previousTickKeys.size > 0) this.#clock.atTickEnd(() => this.#tickEnded())
  }

  #prune(nowMs: number): void {
    if (nowMs - this.#prunedMs < PRUNE_EVERY_MS) return
    this.#prunedMs = nowMs
    for (const [key, atMs] of this.#uncertainMs)
      if (nowMs - atMs > this.#idleMs()) this.#uncertainMs.delete(key)
  }
}
