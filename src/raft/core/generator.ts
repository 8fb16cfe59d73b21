/**
 * A small seeded generator (mulberry32), the core's only source of randomness and part of its
 * state.
 */
export class Generator {
  #state: number

  constructor(seed: number) {
    this.#state = seed >>> 0
  }

  /** Returns a uniform number in [0, 1). */
  next(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0
    let z = this.#state
    z = Math.imul(z ^ (z >>> 15), z | 1)
    z ^= z + Math.imul(z ^ (z >>> 7), z | 61)
    return ((z ^ (z >>> 14)) >>> 0) / 0x1_0000_0000
  }

  /** Returns a uniform integer in [0, limit); `limit` >= 1. */
  below(limit: number): number {
    return Math.floor(this.next() * limit)
  }

  /** Returns a uniform integer in [min, max]. */
  between(min: number, max: number): number {
    return min + this.below(max - min + 1)
  }
}
