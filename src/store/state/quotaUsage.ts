/** Read-only view of `QuotaUsage`. */
export interface QuotaUsageView {
  /** Sum over all owners. */
  readonly total: number
  /** Returns 0 for an unknown owner. */
  of(owner: string): number
  /** Returns the owner with the highest count, null if there is none. Scans all owners. */
  largest(): { readonly owner: string; readonly count: number } | null
}

interface OwnerUsage {
  readonly owner: string
  count: number
}

/** Counts items by owner, to enforce quotas. */
export class QuotaUsage implements QuotaUsageView {
  readonly #byOwner = new Map<string, OwnerUsage>()
  total = 0

  of(owner: string): number {
    return this.#byOwner.get(owner)?.count ?? 0
  }

  /** Returns the interned name of the owner, so that many items share one string. */
  add(owner: string, count = 1): string {
    let usage = this.#byOwner.get(owner)
    if (usage === undefined) {
      usage = { owner, count: 0 }
      this.#byOwner.set(owner, usage)
    }
    usage.count += count
    this.total += count
    return usage.owner
  }

  remove(owner: string, count = 1): void {
    const usage = this.#byOwner.get(owner)
    if (usage === undefined) return
    usage.count -= count
    this.total -= count
    if (usage.count <= 0) this.#byOwner.delete(owner)
  }

  owners(): Iterable<string> {
    return this.#byOwner.keys()
  }

  largest(): OwnerUsage | null {
    let largest: OwnerUsage | null = null
    for (const usage of this.#byOwner.values())
      if (largest === null || usage.count > largest.count) largest = usage
    return largest
  }
}
