/** A block has 256 bits, so each hash gets 16. About 1 in 750 absent hashes passes. */
const BLOCK_HASHES = 16
const BLOCK_WORDS = 8
/** Odd multipliers that select one bit in each word of a block. */
const SALTS = Int32Array.from({ length: BLOCK_WORDS }, (_, i) => mix(i + 1) | 1)

/**
 * A split block Bloom filter of unsigned 32-bit hashes: a lookup reads one cache line. The blocks
 * are in the order of the hashes, so adding sorted ones writes memory sequentially.
 */
export class BloomFilter {
  readonly #words: Int32Array

  /** More than `capacity` hashes may be added, but then more absent ones pass. */
  constructor(capacity: number) {
    this.#words = new Int32Array(BloomFilter.bytesFor(capacity) / 4)
  }

  static bytesFor(capacity: number): number {
    return Math.max(1, Math.ceil(capacity / BLOCK_HASHES)) * BLOCK_WORDS * 4
  }

  get bytes(): number {
    return this.#words.byteLength
  }

  add(hash: number): void {
    const words = this.#words
    const block = blockOf(words, hash)
    const mixed = mix(hash)
    for (let i = 0; i < BLOCK_WORDS; i++) words[block + i]! |= bitOf(mixed, i)
  }

  /** Returns false only if the hash was never added. */
  mayContain(hash: number): boolean {
    const words = this.#words
    const block = blockOf(words, hash)
    const mixed = mix(hash)
    for (let i = 0; i < BLOCK_WORDS; i++)
      if ((words[block + i]! & bitOf(mixed, i)) === 0) return false
    return true
  }
}

function blockOf(words: Int32Array, hash: number): number {
  return Math.floor((hash / 2 ** 32) * (words.length / BLOCK_WORDS)) * BLOCK_WORDS
}

function bitOf(mixed: number, word: number): number {
  return 1 << (Math.imul(mixed, SALTS[word]!) >>> 27)
}

/** Spreads the low bits, which are the only ones that differ within a block. */
function mix(hash: number): number {
  const product = Math.imul(hash, 0x9e3779b1)
  return Math.imul(product ^ (product >>> 15), 0x85ebca6b)
}
