import type { RaftStatus } from '../../raft/index.ts'
import { APPEND_TIMEOUT_MS, APPEND_TIMEOUT_MS_MAX } from './append.ts'

export const TIMEOUT_CHECK_MS = 250
/** An entry may wait for earlier writes before its own begins, and sync times vary. */
const HEADROOM = 3
/** Factor by which a slow commit counts less after each further one. */
const DECAY = 0.9

interface Opened {
  readonly openedMs: number
  /** `CommitTimeout.checks` at that time. */
  readonly openedCheck: number
}

/**
 * The time that an append may take until it is committed. It follows the recent commits, so that a
 * slow majority still acknowledges appends, and a fast one reports a failure early.
 */
export class CommitTimeout {
  /** Number of timeout checks so far; the owner makes one every `TIMEOUT_CHECK_MS`. */
  checks = 0
  #slowestMs = 0
  /** `checks` when this node won the election; null unless it waits for its first commit. */
  #electedCheck: number | null = null

  get ms(): number {
    return Math.min(APPEND_TIMEOUT_MS_MAX, Math.max(APPEND_TIMEOUT_MS, HEADROOM * this.#slowestMs))
  }

  /** Records a commit, also one that came too late for its waiters. */
  committed(batch: Pick<Opened, 'openedCheck'>): void {
    const tookMs = Math.min(this.#checkedMs(batch), APPEND_TIMEOUT_MS_MAX)
    this.#slowestMs = Math.max(tookMs, this.#slowestMs * DECAY)
  }

  /** Records the first commit of a term, so that its first appends already get enough time. */
  roleChanged({ role, ready }: Pick<RaftStatus, 'role' | 'ready'>): void {
    if (ready && this.#electedCheck !== null) this.committed({ openedCheck: this.#electedCheck })
    this.#electedCheck = role === 'leader' && !ready ? (this.#electedCheck ?? this.checks) : null
  }

  /**
   * Returns how long a batch has waited. A stall of this process counts as one check, because the
   * responses may already be waiting to be read.
   */
  ageMs(batch: Opened, nowMs: number): number {
    return Math.min(nowMs - batch.openedMs, this.#checkedMs(batch))
  }

  #checkedMs(batch: Pick<Opened, 'openedCheck'>): number {
    return (this.checks - batch.openedCheck) * TIMEOUT_CHECK_MS
  }
}
