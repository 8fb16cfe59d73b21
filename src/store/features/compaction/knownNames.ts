import type { KeyValueStore } from '../../database/keyValueStore.ts'
import { keyHash } from '../../keyHash.ts'
import { BloomFilter } from '../../keys/bloomFilter.ts'
import { NAME_AT, nameKey } from './records.ts'

const FIRST_CAPACITY = 65_536
const GROWTH = 4
/** Five filters hold 22 million names in 43 MiB. More names only make more reads necessary. */
const FILTERS_MAX = 5
/** Names that are loaded for each read that found nothing. Loading one costs a fraction of it. */
const LOADS_PER_MISS = 4
const FIRST_NAME = Buffer.alloc(0)
/** Follows all names, whose third byte is 0 or 1. */
const END_NAME = Buffer.of(0xff, 0xff, 0xff)

/** A filter of the key names of all compacted topics, which grows with them. */
export class NameFilter {
  /** Size beyond which it adds no filter. The first one is always added. */
  bytesMax = Number.POSITIVE_INFINITY
  memoryBytes = 0
  readonly #filters: BloomFilter[] = []
  /** Names that still fit into the last filter. */
  #free = 0

  mayContain(hash: number): boolean {
    for (const filter of this.#filters) if (filter.mayContain(hash)) return true
    return false
  }

  /** Adds a hash. Returns whether it may have been there before. */
  add(hash: number): boolean {
    if (this.mayContain(hash)) return true
    const filters = this.#filters
    if (this.#free <= 0 && filters.length < FILTERS_MAX) {
      this.#free = FIRST_CAPACITY * GROWTH ** filters.length
      const bytes = this.memoryBytes + BloomFilter.bytesFor(this.#free)
      if (filters.length === 0 || bytes <= this.bytesMax) {
        filters.push(new BloomFilter(this.#free))
        this.memoryBytes = bytes
      }
    }
    this.#free -= 1
    filters[filters.length - 1]!.add(hash)
    return false
  }
}

/**
 * Tells which keys of a topic have no record, so that a merge need not read them. In LevelDB, such
 * reads open a table on each level, and also trigger compactions. After a start the stored names
 * are loaded gradually, as long as new keys arrive.
 */
export class KnownNames {
  readonly #id: number
  readonly #filter: NameFilter
  /** All stored names below this one are in the filter; null if all are. */
  #loadedTo: Buffer | null = FIRST_NAME
  /** The first load shows whether the topic is empty. */
  #misses = 1

  /** `id`: as in the topic's records. */
  constructor(id: number, filter: NameFilter) {
    this.#id = id
    this.#filter = filter
  }

  hashOf(name: Buffer): number {
    return keyHash(this.#id, name, 0, name.length) | 0
  }

  /** Registers a name that may be written. Returns whether it may have been registered before. */
  add(hash: number): boolean {
    return this.#filter.add(hash >>> 0)
  }

  /** Returns whether the name would be registered if it had a record. */
  covers(name: Buffer): boolean {
    return this.#loadedTo === null || name.compare(this.#loadedTo) < 0
  }

  /** Counts a read that found nothing. */
  missed(): void {
    this.#misses += 1
  }

  /** Loads as many names as the last misses justify. Call it before a merge. */
  async load(state: KeyValueStore): Promise<void> {
    let left = this.#misses * LOADS_PER_MISS
    this.#misses = 0
    if (this.#loadedTo === null || left === 0) return
    const id = this.#id
    const blocks = state.entries(nameKey(id, this.#loadedTo), nameKey(id, END_NAME), left + 1)
    for await (const block of blocks) {
      for (const [key] of block) {
        if (left-- === 0) {
          this.#loadedTo = Buffer.from(key.subarray(NAME_AT))
          return
        }
        this.#filter.add(keyHash(id, key, NAME_AT, key.length))
      }
    }
    this.#loadedTo = null
  }
}
