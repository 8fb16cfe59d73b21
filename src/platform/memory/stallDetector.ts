/** Time without progress after which a transfer loses memory that others wait for, ms. */
const STALL_MS = 5_000

/**
 * Distinguishes a stalled transfer from a slow one: any progress counts. It sums the intervals of
 * checks instead of reading a clock, so that a pause of this process is not blamed on the peer.
 */
export class StallDetector {
  /** Time since the last check that saw progress. */
  stalledMs = 0
  /** Whether the peer was awaited at the last two checks, and made progress between them. */
  hasAdvanced = false
  #progress: number | null = null

  get isStalled(): boolean {
    return this.stalledMs >= STALL_MS
  }

  /** Records a periodic check. `progress` is a counter, or null unless the peer is awaited. */
  observe(progress: number | null, intervalMs = 1_000): void {
    const isUnchanged = progress !== null && progress === this.#progress
    this.stalledMs = isUnchanged ? this.stalledMs + intervalMs : 0
    this.hasAdvanced = progress !== null && this.#progress !== null && !isUnchanged
    this.#progress = progress
  }
}
