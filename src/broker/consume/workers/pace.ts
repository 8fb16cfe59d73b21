/** Permits that were due up to so long ago are still given, since requests and timers lag, ms. */
export const SLACK_MS = 50
/** Lengths of the short and of the long line, ms. */
const SHORT_MS_MAX = 1_000
const LONG_MS_MAX = 3_600_000

/**
 * Gives permits at even intervals (the generic cell rate algorithm). Unused time is not saved up.
 * Each call names the interval, so a changed rate applies at once. Times are log time.
 */
export class Pace {
  /** Time from which it is as good as new. */
  forgetMs = 0
  /** Time at which the last permit was due. */
  #lastMs: number
  /** Ends of the lines of short and of long waits. */
  #shortMs = 0
  #longMs = 0

  /** Gives no permit before `firstMs`. */
  constructor(firstMs: number, intervalMs: number) {
    this.#lastMs = firstMs - intervalMs
  }

  /** Returns the time of the next permit. */
  nextMs(intervalMs: number): number {
    return this.#lastMs + intervalMs
  }

  /** Takes up to `wanted` permits, for a caller that has wanted them since `sinceMs`. */
  take(wanted: number, intervalMs: number, nowMs: number, sinceMs = nowMs): number {
    let nextMs = this.nextMs(intervalMs)
    if (nextMs < sinceMs - SLACK_MS)
      nextMs = sinceMs - Math.floor(SLACK_MS / intervalMs) * intervalMs
    const count = Math.max(0, Math.min(wanted, Math.floor((nowMs - nextMs) / intervalMs) + 1))
    if (count > 0) this.#lastMs = nextMs + (count - 1) * intervalMs
    this.forgetMs = Math.max(this.nextMs(intervalMs) + SLACK_MS, this.#shortMs, this.#longMs)
    return count
  }

  /**
   * Returns a wait for a rejected message that no other one was told, so that a backlog comes back
   * at the rate. It is advice, not a permit. A message that returns a little early joins the short
   * line, not the end of the backlog.
   */
  lineUp(intervalMs: number, nowMs: number): number {
    let atMs = Math.max(this.#shortMs, this.nextMs(intervalMs))
    if (atMs - nowMs <= SHORT_MS_MAX) this.#shortMs = atMs + intervalMs
    else {
      atMs = Math.max(atMs, Math.min(this.#longMs, nowMs + LONG_MS_MAX))
      this.#longMs = atMs + intervalMs
    }
    this.forgetMs = Math.max(this.forgetMs, atMs + intervalMs)
    return atMs - nowMs
  }
}
