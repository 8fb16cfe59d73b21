/**
 * Limits the memory of all relays. Their clients may have no account, and the members cannot limit
 * a frame that they have not received yet.
 */
export class RelayMemory {
  /** Bytes of each relay, by the function that resets its client. */
  readonly #relays = new Map<() => void, number>()
  #totalBytes = 0

  /** Records the size of a relay, and resets the largest one if all exceed `limitBytes`. */
  update(reset: () => void, bytes: number, limitBytes: number): void {
    this.#totalBytes += bytes - (this.#relays.get(reset) ?? 0)
    this.#relays.set(reset, bytes)
    if (this.#totalBytes <= limitBytes) return
    const [resetLargest] = [...this.#relays].reduce((a, b) => (b[1] > a[1] ? b : a))
    this.release(resetLargest)
    resetLargest()
  }

  release(reset: () => void): void {
    this.#totalBytes -= this.#relays.get(reset) ?? 0
    this.#relays.delete(reset)
  }
}
