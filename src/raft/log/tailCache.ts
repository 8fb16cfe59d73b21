import { type Blocks, collectedBlocks, partitionPoint } from '../../platform/index.ts'
import type { Entry } from './entry.ts'

/**
 * Counted for each entry in addition to its bytes, which bounds the number of small entries too.
 */
export const ENTRY_OVERHEAD_BYTES = 256

function containsPosition({ position: from, bytes }: Entry, position: number): boolean {
  return from <= position && position < from + bytes.length
}

/**
 * The newest entries with their bytes, without a gap:
 *
 *      first                     last
 *   …  |  evictable  |  kept      |
 *                    ^ evictTo: applied, and written with its index unit
 */
export class TailCache {
  /** Index of the next entry if the cache is empty. */
  first: number
  /** Bytes of the cached entries, without overhead. */
  bytes = 0
  /** Memory of the cached entries, held once for each. */
  readonly blocks: Blocks
  readonly #bytesMax: number
  /** Elements before `#head` are unused; they are removed together once there are many. */
  readonly #entries: (Entry | null)[] = []
  #head = 0
  /** Reads of neighbouring messages mostly hit the same entry. */
  #latestFound = 0

  constructor(first: number, bytesMax: number, blocks: Blocks = collectedBlocks) {
    this.first = first
    this.#bytesMax = bytesMax
    this.blocks = blocks
  }

  get entries(): number {
    return this.#entries.length - this.#head
  }

  get #last(): number {
    return this.first + this.entries - 1
  }

  /** Adds the next entry. */
  push(entry: Entry): void {
    this.#entries.push(entry)
    this.blocks.hold(entry.bytes)
    this.bytes += entry.bytes.length
  }

  entry(index: number): Entry | null {
    return index < this.first ? null : (this.#entries[this.#head + index - this.first] ?? null)
  }

  /** Returns the last entry that begins at or before `position`; 0 if that is before `first`. */
  indexAt(position: number): number {
    const { first } = this
    if (position < (this.#entries[this.#head]?.position ?? 0)) return 0
    const count = partitionPoint(
      this.#last - first + 1,
      at => this.entry(first + at)!.position <= position
    )
    return count === 0 ? 0 : first + count - 1
  }

  /** Returns the entry at `position` if it is in memory. */
  entryAtPosition(position: number): Entry | null {
    const latest = this.entry(this.#latestFound)
    if (latest !== null && containsPosition(latest, position)) return latest
    const entry = this.entry(this.indexAt(position))
    if (entry === null || !containsPosition(entry, position)) return null
    this.#latestFound = entry.index
    return entry
  }

  /**
   * Returns entries from `fromIndex` on that fit into `maxBytes`, at least one; null if the first
   * is not in memory.
   */
  entriesFrom(fromIndex: number, maxBytes: number): Entry[] | null {
    const first = this.entry(fromIndex)
    if (first === null) return null
    const entries = [first]
    let bytes = first.bytes.length
    for (let index = fromIndex + 1; ; index++) {
      const entry = this.entry(index)
      if (entry === null || bytes + entry.bytes.length > maxBytes) return entries
      bytes += entry.bytes.length
      entries.push(entry)
    }
  }

  /**
   * Drops `fromIndex` and everything after it. Does not release the memory, which a disk write may
   * still be using.
   */
  truncate(fromIndex: number): void {
    while (this.entries > 0 && this.#last >= fromIndex)
      this.bytes -= this.#entries.pop()!.bytes.length
    this.first = Math.min(this.first, fromIndex)
  }

  /** Drops the oldest entries beyond the limit, up to `evictTo`. */
  evict(evictTo: number): void {
    while (
      this.entries > 0 &&
      this.first <= evictTo &&
      this.bytes + this.entries * ENTRY_OVERHEAD_BYTES > this.#bytesMax
    )
      this.blocks.release(this.#shift().bytes)
  }

  /**
   * Drops everything before `index`, regardless of the limit. Like `truncate`, it does not release
   * the memory.
   */
  trim(index: number): void {
    while (this.entries > 0 && this.first < index) this.#shift()
    this.first = Math.max(this.first, index)
  }

  #shift(): Entry {
    const entry = this.#entries[this.#head]!
    this.#entries[this.#head] = null
    this.#head += 1
    this.first += 1
    this.bytes -= entry.bytes.length
    if (this.#head > 1024 && this.#head * 2 > this.#entries.length) {
      this.#entries.splice(0, this.#head)
      this.#head = 0
    }
    return entry
  }
}
