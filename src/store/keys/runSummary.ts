import { RECORD_BYTES, recordHash } from './indexChunk.ts'

export const PAGE_RECORDS = 256
/** A filter block has 256 bits, so each record gets 16. About 1 in 750 absent hashes passes. */
const BLOCK_RECORDS = 16
const BLOCK_WORDS = 8
/** Odd multipliers that select one bit in each word of a block. */
const SALTS = Int32Array.from({ length: BLOCK_WORDS }, (_, i) => mix(i + 1) | 1)

/**
 * A summary lets a search avoid reading a run. It holds the first hash of each page (its fence) and
 * a split block Bloom filter. The filter's blocks are in the order of the hashes, like the records,
 * so building it writes memory sequentially.
 */
export class RunSummary {
  readonly #fences: Uint32Array
  #filter: Int32Array | null
  #records = 0

  /** `recordsMax`: the run has at most this many records. */
  constructor(recordsMax: number, hasFilter: boolean) {
    this.#fences = new Uint32Array(RunSummary.fenceBytes(recordsMax) / 4)
    this.#filter = hasFilter ? new Int32Array(RunSummary.filterBytes(recordsMax) / 4) : null
  }

  static fenceBytes(records: number): number {
    return Math.ceil(records / PAGE_RECORDS) * 4
  }

  static filterBytes(records: number): number {
    return Math.max(1, Math.ceil(records / BLOCK_RECORDS)) * BLOCK_WORDS * 4
  }

  get bytes(): number {
    return this.#fences.byteLength + (this.#filter?.byteLength ?? 0)
  }

  get hasFilter(): boolean {
    return this.#filter !== null
  }

  dropFilter(): void {
    this.#filter = null
  }

  /** Adds the run's next records. */
  add(records: Uint8Array): void {
    const filter = this.#filter
    let count = this.#records
    for (let at = 0; at < records.length; at += RECORD_BYTES, count++) {
      const hash = recordHash(records, at)
      if (count % PAGE_RECORDS === 0) this.#fences[count / PAGE_RECORDS] = hash
      if (filter === null) continue
      const block = blockOf(filter, hash)
      const mixed = mix(hash)
      for (let i = 0; i < BLOCK_WORDS; i++) filter[block + i]! |= bitOf(mixed, i)
    }
    this.#records = count
  }

  /** Returns false only if the run has no record with this hash. */
  mayContain(hash: number): boolean {
    const filter = this.#filter
    if (filter === null) return true
    const block = blockOf(filter, hash)
    const mixed = mix(hash)
    for (let i = 0; i < BLOCK_WORDS; i++)
      if ((filter[block + i]! & bitOf(mixed, i)) === 0) return false
    return true
  }

  /** Returns the number of pages that start at or below the hash. */
  pagesUpTo(hash: number): number {
    let low = 0
    let high = Math.ceil(this.#records / PAGE_RECORDS)
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#fences[middle]! <= hash) low = middle + 1
      else high = middle
    }
    return low
  }
}

function blockOf(filter: Int32Array, hash: number): number {
  return Math.floor((hash / 2 ** 32) * (filter.length / BLOCK_WORDS)) * BLOCK_WORDS
}

function bitOf(mixed: number, word: number): number {
  return 1 << (Math.imul(mixed, SALTS[word]!) >>> 27)
}

/** Spreads the low bits, which are the only ones that differ within a block. */
function mix(hash: number): number {
  const product = Math.imul(hash, 0x9e3779b1)
  return Math.imul(product ^ (product >>> 15), 0x85ebca6b)
}
