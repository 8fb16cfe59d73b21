import { BoundedMap } from '../../platform/index.ts'

/** Memory of one filter, bytes. */
const FILTER_BYTES = 64
const SLASH = 0x2f
/** V8 stores integers of this size without allocating them. */
const HASH_MASK = 0x3fff_ffff

/**
 * Remembers for which filters of evicted sessions no message has arrived. Such a session resumes
 * without reading all that other devices have received meanwhile. Only a hash of the levels before
 * the first wildcard is kept, so a filter may count as matched although it is not.
 */
export class QuietFilters {
  /** The last result of `watch`. */
  sequence = 0
  /** The `sequence` since which nothing has matched, by hash. */
  readonly #since: BoundedMap<number, number>

  constructor(limitBytes: number) {
    this.#since = new BoundedMap(Math.ceil(limitBytes / FILTER_BYTES))
  }

  get bytes(): number {
    return this.#since.size * FILTER_BYTES
  }

  /** Watches filters that begin with no wildcard. Returns the number to pass to `isQuiet`. */
  watch(filters: readonly string[]): number {
    this.sequence += 1
    for (const hash of filters.map(hashOf))
      this.#since.set(hash, this.#since.get(hash) ?? this.sequence)
    return this.sequence
  }

  isQuiet(filter: string, sequence: number): boolean {
    return (this.#since.get(hashOf(filter)) ?? Number.POSITIVE_INFINITY) <= sequence
  }

  arrived(topic: string): void {
    if (this.#since.size === 0) return
    let hash = 0
    for (let at = 0; at < topic.length; at++) {
      const code = topic.charCodeAt(at)
      if (code === SLASH) this.#since.delete(hash)
      hash = extended(hash, code)
    }
    this.#since.delete(hash)
  }
}

function hashOf(filter: string): number {
  const end = filter.search(/\/[+#]|$/)
  let hash = 0
  for (let at = 0; at < end; at++) hash = extended(hash, filter.charCodeAt(at))
  return hash
}

/** Computes one step of FNV-1a. */
function extended(hash: number, code: number): number {
  return Math.imul(hash ^ code, 0x0100_0193) & HASH_MASK
}
