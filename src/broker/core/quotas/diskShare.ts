/**
 * Keeps one account from filling the disk for all, even without quotas. Only the oldest segments
 * can be deleted, so everything from the oldest protected backlog on must fit on the disk. The
 * accounts that store the most are rejected before that space runs out.
 */
import { type Clock, getOrInsert } from '../../../platform/index.ts'
import type { Store } from '../../../store/index.ts'
import type { AccountUsage } from './accountUsage.ts'
import type { Ledger } from './ledger.ts'

/**
 * An account may store this many times the space that remains. A single one is stopped at 8/9 of
 * the capacity, and the rest is left for the others.
 */
export const SHARE_FACTOR = 8
/** Below this fraction of the capacity, all messages count as unconsumed, which needs no search. */
const SEARCH_FROM_FRACTION = 0.25
/** A search is followed by a pause this many times as long. */
const PAUSE_FACTOR = 20

export interface DiskShareHost {
  readonly store: Store
  readonly clock: Clock
  readonly ledger: Ledger
  /** Returns the account that is expected to consume a group's messages. */
  readerOf(topic: string, group: string): string
  /** Returns the account's limit of stored bytes, which may be infinite. */
  quotaOf(account: string): number
}

/** The share of the disk that each account may use, during one leader term. */
export class DiskShare {
  readonly #host: DiskShareHost
  /** By account, the log position before which it has nothing left to consume. */
  #unconsumed = new Map<string, number>()
  /** By sending account, the position from which the log must be kept for the others. */
  readonly #keptFrom = new Map<string, number>()
  #searchAgainMs = 0
  /** False while a full disk may delete anything, and so rejects nobody. */
  #isNeeded = false

  constructor(host: DiskShareHost) {
    this.#host = host
  }

  /** Returns whether `bytes` is at most `factor` times the space that remains for the account. */
  admits({ name }: AccountUsage, bytes: number, factor: number): boolean {
    if (!this.#isNeeded) return true
    const { store } = this.#host
    const from = getOrInsert(this.#keptFrom, name, () => this.#keptFor(name))
    if (from === Number.POSITIVE_INFINITY) return true
    // An entry that does not fit into the rest of a segment leaves that unused.
    const endPosition = store.raft.log.committedPosition + 2 * store.pendingBytes
    return bytes <= factor * (this.#capacityBytes - (endPosition - from))
  }

  /** Records that an account stores its first message. */
  recordFirstMessage(account: string): void {
    if (this.#unconsumed.has(account)) return
    const { raft, segmentBytes } = this.#host.store
    const { startPosition, committedPosition } = raft.log
    this.#unconsumed.set(account, Math.max(startPosition, committedPosition - segmentBytes))
    this.#keptFrom.clear()
  }

  /** Searches for unconsumed messages if the log is large. */
  async review(): Promise<void> {
    const { store, clock, ledger, readerOf } = this.#host
    this.#keptFrom.clear()
    this.#isNeeded = store.retention.mayRejectSends
    if (!this.#isNeeded) return
    const { startPosition, committedPosition } = store.raft.log
    if (committedPosition - startPosition < this.#capacityBytes * SEARCH_FROM_FRACTION) {
      this.#unconsumed = new Map(Array.from(ledger.accounts(), name => [name, startPosition]))
      return
    }
    const beganMs = clock.monotonicMs()
    if (beganMs < this.#searchAgainMs) return
    const kept = await store.retention.undeletable()
    // An account that has consumed everything may have sent more since.
    const sincePosition = Math.max(startPosition, committedPosition - store.segmentBytes)
    const found = new Map<string, number>()
    for (const name of ledger.accounts()) found.set(name, Math.min(sincePosition, kept.position))
    for (const { topic, group, position } of kept.backlogs) {
      const account = readerOf(topic, group)
      found.set(account, Math.min(position, found.get(account) ?? position))
    }
    this.#unconsumed = found
    this.#keptFrom.clear()
    this.#searchAgainMs = beganMs + PAUSE_FACTOR * (clock.monotonicMs() - beganMs)
  }

  /** Not cached, so that the first measurement already limits a flood right after startup. */
  get #capacityBytes(): number {
    const { diskUsage, segmentBytes } = this.#host.store
    const bytes = diskUsage.logCapacityBytes - segmentBytes
    // No message is deleted for a disk that would be too full even without the log.
    return bytes > 0 ? bytes : Number.POSITIVE_INFINITY
  }

  #keptFor(sender: string): number {
    const { ledger, quotaOf } = this.#host
    // An account that takes most of the disk without a quota must not block the others in turn.
    const shareBytes = Math.max(this.#capacityBytes / 2, ledger.of(sender))
    // Its own messages are kept too, if it is mostly the others that fill the disk.
    let othersBytes = 0
    for (const account of ledger.accounts())
      if (account !== sender) othersBytes += ledger.of(account)
    const keepsOwn = othersBytes > ledger.of(sender)
    let from = Number.POSITIVE_INFINITY
    for (const [account, position] of this.#unconsumed) {
      if ((account === sender && !keepsOwn) || position >= from) continue
      if (ledger.of(account) <= shareBytes || Number.isFinite(quotaOf(account))) from = position
    }
    return from
  }
}
