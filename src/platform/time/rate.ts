/** A rate may be exceeded by this much of its allowance at once, in ms. */
const BURST_MS = 1_000

/** A token bucket that may go into debt, so that a request of any size eventually passes. */
export class Rate {
  #perSecond = Number.POSITIVE_INFINITY
  /** Monotonic time at which everything that was used is paid for, ms. */
  #debtFreeAtMs = Number.NEGATIVE_INFINITY
  /** Amount used since the start. */
  total = 0
  /** Amount per second between the last two samples. */
  recent = 0
  #sampled = 0

  /** Sets the limit. Changing it clears the debt. */
  limit(perSecond: number): void {
    if (perSecond === this.#perSecond) return
    this.#perSecond = perSecond
    this.#debtFreeAtMs = Number.NEGATIVE_INFINITY
  }

  /** Returns the time until the debt is paid, ms; 0 if there is none. */
  debtMs(nowMs: number): number {
    return Math.max(0, this.#debtFreeAtMs - nowMs)
  }

  use(amount: number, nowMs: number): void {
    this.total += amount
    this.#debtFreeAtMs =
      Math.max(this.#debtFreeAtMs, nowMs - BURST_MS) + (amount * 1_000) / this.#perSecond
  }

  sample(elapsedMs: number): void {
    this.recent = Math.round(((this.total - this.#sampled) * 1_000) / Math.max(1, elapsedMs))
    this.#sampled = this.total
  }
}
