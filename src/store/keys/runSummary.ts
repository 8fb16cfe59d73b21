import { partitionPoint } from '../../platform/index.ts'
import { BloomFilter } from './bloomFilter.ts'
import { RECORD_BYTES, recordHash } from './indexChunk.ts'

export const PAGE_RECORDS = 256

/**
 * A summary lets a search avoid reading a run. It holds the first hash of each page (its fence) and
 * a filter of all hashes.
 */
export class RunSummary {
  readonly #fences: Uint32Array
  #filter: BloomFilter | null
  #records = 0

  /** `recordsMax`: the run has at most this many records. */
  constructor(recordsMax: number, hasFilter: boolean) {
    this.#fences = new Uint32Array(RunSummary.fenceBytes(recordsMax) / 4)
    this.#filter = hasFilter ? new BloomFilter(recordsMax) : null
  }

  static fenceBytes(records: number): number {
    return Math.ceil(records / PAGE_RECORDS) * 4
  }

  get bytes(): number {
    return this.#fences.byteLength + (this.#filter?.bytes ?? 0)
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
      filter?.add(hash)
    }
    this.#records = count
  }

  /** Returns false only if the run has no record with this hash. */
  mayContain(hash: number): boolean {
    return this.#filter?.mayContain(hash) ?? true
  }

  /** Returns the number of pages that start at or below the hash. */
  pagesUpTo(hash: number): number {
    return partitionPoint(Math.ceil(this.#records / PAGE_RECORDS), i => this.#fences[i]! <= hash)
  }
}
