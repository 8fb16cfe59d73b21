import { APPEND_TIMEOUT_MS, APPEND_TIMEOUT_MS_MAX } from './append.ts'

/** An entry may wait for earlier writes before its own begins, and sync times vary. */
const HEADROOM = 3
/** Factor by which a slow commit counts less after each further one. */
const DECAY = 0.9

/**
 * The time that an append may take until it is committed. It follows the recent commits, so that a
 * slow majority still acknowledges appends, and a fast one reports a failure early.
 */
export class CommitTimeout {
  #slowestMs = 0

  get ms(): number {
    return Math.min(APPEND_TIMEOUT_MS_MAX, Math.max(APPEND_TIMEOUT_MS, HEADROOM * this.#slowestMs))
  }

  /** Records a commit, also one that came too late for its waiters. */
  committed(tookMs: number): void {
    this.#slowestMs = Math.max(Math.min(tookMs, APPEND_TIMEOUT_MS_MAX), this.#slowestMs * DECAY)
  }
}
