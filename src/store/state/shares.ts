/** Read-only view of `QuotaUsage`. */
export interface QuotaUsageView {
  /** Sum over all owners. */
  readonly total: number
  /** Returns 0 for an unknown owner. */
  of(owner: string): number
  /** Returns the owner with the highest count, null if there is none. Scans all owners. */
  largest(): { readonly owner: string; readonly count: number } | null
}

interface Share {
  readonly owner: string
  count: number
}

/** Counts items by owner, to enforce quotas. */
export class QuotaUsage implements QuotaUsageView {
  readonly #byOwner = new Map<string, Share>()
  total = 0

  of(owner: string): number {
    return this.#byOwner.get(owner)?.count ?? 0
  }

  /** Returns the interned name of the owner, so that many items share one string. */
  add(owner: string, count = 1): string {
    let share = this.#byOwner.get(owner)
    if (share === undefined) {
      share = { owner, count: 0 }
      this.#byOwner.set(owner, share)
    }
    share.count += count
    this.total += count
    return share.owner
  }

  remove(owner: string, count = 1): void {
    const share = this.#byOwner.get(owner)
    if (share === undefined) return
    share.count -= count
    this.total -= count
    if (share.count <= 0) this.#byOwner.delete(owner)
  }

  owners(): Iterable<string> {
    return this.#byOwner.keys()
  }

  largest(): Share | null {
    let largest: Share | null = null
    for (const share of this.#byOwner.values())
      if (largest === null || share.count > largest.count) largest = share
    return largest
  }
}
