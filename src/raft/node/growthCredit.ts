import type { RaftLog } from '../log/index.ts'

/** Older growth is not credited, so that a transfer does not begin with a long burst. */
const CREDIT_BYTES_MAX = 16 * 1024 * 1024

/**
 * Exempts as many bytes from a rate limit as the log grows by. A follower would otherwise never
 * catch up with producers that are faster than the limit.
 */
export class GrowthCredit {
  readonly #log: Pick<RaftLog, 'endPosition'>
  /** Growth up to this position is used up. */
  #position = Number.POSITIVE_INFINITY

  constructor(log: Pick<RaftLog, 'endPosition'>) {
    this.#log = log
  }

  /** Uses the credit for `bytes`, and returns how many of them count against the limit. */
  uncovered(bytes: number): number {
    const { endPosition } = this.#log
    const creditBytes = Math.min(CREDIT_BYTES_MAX, Math.max(0, endPosition - this.#position))
    this.#position = endPosition - Math.max(0, creditBytes - bytes)
    return Math.max(0, bytes - creditBytes)
  }
}
