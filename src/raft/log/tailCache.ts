import { type Blocks, collectedBlocks, partitionPoint } from '../../platform/index.ts'
import type { Entry } from './entry.ts'

/**
 * Counted for each entry in addition to its bytes, which bounds the number of small entries too.
 */
export const ENTRY_OVERHEAD_BYTES = 256
/** Memory beyond the limit, for the partly used blocks at both ends. */
const SLACK_BYTES = 8 * 1024 * 1024
/** Older entries are evicted down to `QUIET_BYTES`, or a quiet member would grow for months. */
const AGE_MS_MAX = 3_600_000
const QUIET_BYTES = 1024 * 1024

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
  /** Number of entries by the allocation that they are views of, and so retain as a whole. */
  readonly #allocations = new Map<ArrayBufferLike, number>()
  #allocatedBytes = 0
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

  /** Memory that the entries retain. */
  get memoryBytes(): number {
    return this.#allocatedBytes + this.entries * ENTRY_OVERHEAD_BYTES
  }

  get #last(): number {
    return this.first + this.entries - 1
  }

  /** Adds the next entry. */
  push(entry: Entry): void {
    this.#entries.push(entry)
    this.blocks.hold(entry.bytes)
    this.#count(entry, 1)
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
      at => this.#entries[this.#head + at]!.position <= position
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
    while (this.entries > 0 && this.#last >= fromIndex) this.#count(this.#entries.pop()!, -1)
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
   * Drops entries up to `storedTo` that `evict` has left, if they retain too much memory or are
   * old. Returns whether there were any. Those after `appliedTo` are read again from the disk, and
   * their memory is not reused: their proposer may still read it.
   */
  shrink(storedTo: number, appliedTo: number): boolean {
    const { first } = this
    while (this.entries > 1 && this.first <= storedTo && this.#mustShrink()) {
      const { index, bytes } = this.#shift()
      if (index <= appliedTo) this.blocks.release(bytes)
    }
    return this.first > first
  }

  #mustShrink(): boolean {
    if (this.memoryBytes > this.#bytesMax + SLACK_BYTES) return true
    const ageMs = this.#entries.at(-1)!.timeMs - this.#entries[this.#head]!.timeMs
    return ageMs > AGE_MS_MAX && this.bytes + this.entries * ENTRY_OVERHEAD_BYTES > QUIET_BYTES
  }

  #count({ bytes: { buffer, length } }: Entry, change: 1 | -1): void {
    const before = this.#allocations.get(buffer) ?? 0
    const after = before + change
    if (after === 0) this.#allocations.delete(buffer)
    else this.#allocations.set(buffer, after)
    if (before === 0 || after === 0) this.#allocatedBytes += change * buffer.byteLength
    this.bytes += change * length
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
    this.#count(entry, -1)
    if (this.#head > 1024 && this.#head * 2 > this.#entries.length) {
      this.#entries.splice(0, this.#head)
      this.#head = 0
    }
    return entry
  }
}
