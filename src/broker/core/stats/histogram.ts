/** Counts values up to each bound and beyond the last one, and their sum. */
export class Histogram {
  readonly bounds: readonly number[]
  readonly counts: Float64Array
  sum = 0

  /** `bounds` are inclusive and ascending. */
  constructor(bounds: readonly number[]) {
    this.bounds = bounds
    this.counts = new Float64Array(bounds.length + 1)
  }

  add(value: number, times = 1): void {
    let bucket = 0
    while (bucket < this.bounds.length && value > this.bounds[bucket]!) bucket++
    this.counts[bucket]! += times
    this.sum += value * times
  }

  /**
   * Returns the bound of the bucket with a quantile of the values that were added after `counts`
   * was copied to `since`. It is the last bound for larger values, and 0 if there are none.
   */
  boundOf(quantile: number, since: Float64Array): number {
    const added = this.counts.map((count, at) => count - since[at]!)
    let left = quantile * added.reduce((sum, count) => sum + count)
    if (left === 0) return 0
    for (const [at, bound] of this.bounds.entries()) {
      left -= added[at]!
      if (left <= 0) return bound
    }
    return this.bounds.at(-1)!
  }
}
