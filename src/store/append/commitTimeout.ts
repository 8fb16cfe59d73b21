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

  get ms(): number {
    return Math.min(APPEND_TIMEOUT_MS_MAX, Math.max(APPEND_TIMEOUT_MS, HEADROOM * this.#slowestMs))
  }

  /** Records a commit, also one that came too late for its waiters. */
  committed(batch: Opened): void {
    const tookMs = Math.min(this.#checkedMs(batch), APPEND_TIMEOUT_MS_MAX)
    this.#slowestMs = Math.max(tookMs, this.#slowestMs * DECAY)
  }

  /**
   * Returns how long a batch has waited. A stall of this process counts as one check, because the
   * responses may already be waiting to be read.
   */
  ageMs(batch: Opened, nowMs: number): number {
    return Math.min(nowMs - batch.openedMs, this.#checkedMs(batch))
  }

  #checkedMs(batch: Opened): number {
    return (this.checks - batch.openedCheck) * TIMEOUT_CHECK_MS
  }
}
