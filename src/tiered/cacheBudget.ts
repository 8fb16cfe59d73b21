/**
 * Limits the memory of everything that is cached from the bucket. Eviction is FIFO, because
 * otherwise used blocks would evict prefetched ones.
 */
export class CacheBudget {
  readonly limitBytes: number
  readonly #entries = new Set<{ readonly bytes: number; evict(): void }>()
  #bytes = 0

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
  }

  get usedBytes(): number {
    return this.#bytes
  }

  /** Accounts for an entry, and evicts the oldest ones above the limit, possibly this one too. */
  add(bytes: number, evict: () => void): void {
    this.#entries.add({ bytes, evict })
    this.#bytes += bytes
    for (const oldest of this.#entries) {
      if (this.#bytes <= this.limitBytes) break
      this.#entries.delete(oldest)
      this.#bytes -= oldest.bytes
      oldest.evict()
    }
  }
}
