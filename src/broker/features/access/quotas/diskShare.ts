/**
 * Keeps one account from filling the disk for all, even without quotas, in a group that cannot move
 * messages (`Retention.canMove`). There, everything from the oldest backlog on must fit on the
 * disk. The accounts that store the most are rejected before that space runs out. Other groups
 * reject the topic with the largest backlog instead.
 */
import type { Clock } from '../../../../platform/index.ts'
import type { Store } from '../../../../store/index.ts'
import { debtText, featureLevelText, UNEXPIRED_TEXT } from '../../../core/fullDisk.ts'
import type { AccountUsage } from './accountUsage.ts'
import type { Ledger } from './ledger.ts'

/**
 * An account may store this many times the space that remains. A single one is stopped at 8/9 of
 * the capacity, and the rest is left for the others.
 */
export const SHARE_FACTOR = 8
/** Below this fraction of the capacity, the whole log counts as kept, which needs no search. */
const SEARCH_FROM_FRACTION = 0.25
/** A search is followed by a pause this many times as long. */
const PAUSE_FACTOR = 20
const UNREVIEWED = 'The log has grown too fast to tell what may be deleted: try again'
const NOT_UPLOADED = 'Segments stay until they are in tiered storage: repair the uploads'

export interface DiskShareHost {
  readonly store: Store
  readonly clock: Clock
  readonly ledger: Ledger
}

/** The share of the disk that each account may use, during one leader term. */
export class DiskShare {
  /** Why the log is kept, and the remedy. */
  cause = UNREVIEWED
  readonly #host: DiskShareHost
  /** Log position from which a full disk may delete nothing; infinite if it may delete all. */
  #keptFrom = Number.POSITIVE_INFINITY
  #searchAgainMs = 0

  constructor(host: DiskShareHost) {
    this.#host = host
  }

  /** Returns whether `bytes` is at most `factor` times the space that remains for the account. */
  admits({ name }: AccountUsage, bytes: number, factor: number): boolean {
    if (this.#keptFrom === Number.POSITIVE_INFINITY) return true
    const { store, ledger } = this.#host
    // An entry that does not fit into the rest of a segment leaves that unused.
    const endPosition = store.raft.log.committedPosition + 2 * store.pendingBytes
    if (bytes <= factor * (this.#capacityBytes - (endPosition - this.#keptFrom))) return true
    // The feature level may have been raised since the last review.
    if (!store.retention.mayRejectSends) return true
    // The only account may fill the disk.
    for (const account of ledger.accounts()) if (account !== name) return false
    return true
  }

  /** Searches for backlogs if the log is large. */
  async review(): Promise<void> {
    const { store, clock } = this.#host
    const { startPosition, committedPosition } = store.raft.log
    const { mayRejectSends } = store.retention
    const isSmall = committedPosition - startPosition < this.#capacityBytes * SEARCH_FROM_FRACTION
    if (isSmall || !mayRejectSends) {
      this.#keptFrom = mayRejectSends ? startPosition : Number.POSITIVE_INFINITY
      this.cause = UNREVIEWED
      return
    }
    const beganMs = clock.monotonicMs()
    if (beganMs < this.#searchAgainMs) return
    const { position, backlogs } = await store.retention.undeletable()
    // A group that has consumed everything may have fallen behind since.
    const sincePosition = Math.max(startPosition, committedPosition - store.segmentBytes)
    const [oldest] = backlogs
    this.#keptFrom = Math.min(sincePosition, position, oldest?.position ?? position)
    if (store.tables.tiered.isOn) this.cause = NOT_UPLOADED
    else if (this.#keptFrom === position) this.cause = UNEXPIRED_TEXT + featureLevelText(store)
    else if (this.#keptFrom !== oldest?.position) this.cause = UNREVIEWED
    else this.cause = debtText(oldest) + featureLevelText(store)
    this.#searchAgainMs = beganMs + PAUSE_FACTOR * (clock.monotonicMs() - beganMs)
  }

  /** Not cached, so that the first measurement already limits a flood right after startup. */
  get #capacityBytes(): number {
    const { diskUsage, segmentBytes } = this.#host.store
    const bytes = diskUsage.logCapacityBytes - segmentBytes
    // No message is deleted for a disk that would be too full even without the log.
    return bytes > 0 ? bytes : Number.POSITIVE_INFINITY
  }
}
