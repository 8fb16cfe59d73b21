/**
 * The newest part of the key index, in memory. Records are collected in order of arrival and sorted
 * when the chunk is full. The sort by digits of the hash (four passes of 8 bits) is stable, so
 * records of one hash stay in log order.
 *
 * A record of the key index: 16 bytes, big-endian; sorted by hash, then by position.
 *    0  u32  hash            of topic # key
 *    4  u48  physicalOffset  of the message
 *   10  u48  storeTimestamp  ms
 */
import { partitionPoint } from '../../platform/index.ts'
import { getUint32, getUint48, putInt32, putUint48 } from '../../protocol/index.ts'
import { BloomFilter } from './bloomFilter.ts'

export const RECORD_BYTES = 16
/** Takes about 1.5 ms to sort. */
export const CHUNK_RECORDS = 65_536

export const recordHash = (bytes: Uint8Array, at: number): number => getUint32(bytes, at)
export const recordPosition = (bytes: Uint8Array, at: number): number => getUint48(bytes, at + 4)
export const recordTime = (bytes: Uint8Array, at: number): number => getUint48(bytes, at + 10)

/** Range of records in time and in the log. */
export class RecordRange {
  firstPosition = Number.MAX_SAFE_INTEGER
  lastPosition = 0
  beginTime = Number.MAX_SAFE_INTEGER
  endTime = 0

  add(position: number, time: number): void {
    if (position < this.firstPosition) this.firstPosition = position
    if (position > this.lastPosition) this.lastPosition = position
    if (time < this.beginTime) this.beginTime = time
    if (time > this.endTime) this.endTime = time
  }
}

/** A full chunk. Its records never change again. */
export interface SortedChunk {
  readonly bytes: Uint8Array
  readonly records: number
  readonly range: RecordRange
  /** All keys of entries up to this index are in this chunk or an earlier one. */
  readonly completeIndex: number
  /**
   * Last entry with a record here. The chunk is not written before that entry is durable (R-D5).
   */
  readonly lastIndex: number
  /** Saves most searches the cache misses of a binary search. Null until it is needed. */
  filter: BloomFilter | null
}

export class IndexChunk {
  readonly #hashes: Uint32Array
  readonly #positions: Float64Array
  readonly #times: Float64Array
  /** Number of the newest record, from 1, by the last bits of its hash; 0 for none. */
  readonly #newest: Uint32Array
  /** Number of the previous record with the same last bits. */
  readonly #before: Uint32Array
  readonly range = new RecordRange()
  records = 0

  constructor(capacity: number) {
    this.#hashes = new Uint32Array(capacity)
    this.#positions = new Float64Array(capacity)
    this.#times = new Float64Array(capacity)
    this.#newest = new Uint32Array(2 ** Math.ceil(Math.log2(capacity)))
    this.#before = new Uint32Array(capacity)
  }

  get isFull(): boolean {
    return this.records === this.#hashes.length
  }

  add(hash: number, position: number, time: number): void {
    const at = this.records++
    this.#hashes[at] = hash
    this.#positions[at] = position
    this.#times[at] = time
    const slot = hash & (this.#newest.length - 1)
    this.#before[at] = this.#newest[slot]!
    this.#newest[slot] = at + 1
    this.range.add(position, time)
  }

  /**
   * Adds positions of the hash within the time range and below `belowPosition` to `into`, newest
   * first, at most `max`.
   */
  search(
    hash: number,
    beginTime: number,
    endTime: number,
    max: number,
    into: number[],
    belowPosition = Number.POSITIVE_INFINITY
  ): void {
    let left = max
    let i = this.#newest[hash & (this.#newest.length - 1)]! - 1
    for (; i >= 0 && left > 0; i = this.#before[i]! - 1) {
      if (this.#hashes[i] !== hash || this.#positions[i]! >= belowPosition) continue
      const time = this.#times[i]!
      if (time < beginTime || time > endTime) continue
      // One message can have a key many times.
      if (into.at(-1) === this.#positions[i]) continue
      into.push(this.#positions[i]!)
      left -= 1
    }
  }

  sort(completeIndex: number, lastIndex: number): SortedChunk {
    const order = sortedOrder(this.#hashes, this.records)
    // Any other type of array would slow down the integer codecs, which the whole broker shares.
    const bytes = Buffer.alloc(this.records * RECORD_BYTES)
    for (let i = 0; i < this.records; i++) {
      const from = order[i]!
      const at = i * RECORD_BYTES
      putInt32(bytes, at, this.#hashes[from]!)
      putUint48(bytes, at + 4, this.#positions[from]!)
      putUint48(bytes, at + 10, this.#times[from]!)
    }
    const { records, range } = this
    return { bytes, records, range, completeIndex, lastIndex, filter: null }
  }
}

/** Returns a filter of the chunk's hashes. It takes about 1 ms. */
export function filterOf({ bytes, records }: SortedChunk): BloomFilter {
  const filter = new BloomFilter(records)
  for (let i = 0; i < records; i++) filter.add(recordHash(bytes, i * RECORD_BYTES))
  return filter
}

/** Like `IndexChunk.search`, for sorted records. */
export function searchSorted(
  bytes: Uint8Array,
  records: number,
  hash: number,
  beginTime: number,
  endTime: number,
  max: number,
  into: number[],
  belowPosition = Number.POSITIVE_INFINITY
): void {
  const end = partitionPoint(records, i => recordHash(bytes, i * RECORD_BYTES) <= hash)
  let left = max
  for (let i = end - 1; i >= 0 && left > 0; i--) {
    const at = i * RECORD_BYTES
    if (recordHash(bytes, at) !== hash) return
    const time = recordTime(bytes, at)
    if (time < beginTime || time > endTime) continue
    const position = recordPosition(bytes, at)
    if (position >= belowPosition || into.at(-1) === position) continue
    into.push(position)
    left -= 1
  }
}

function sortedOrder(hashes: Uint32Array, records: number): Uint32Array {
  let from = new Uint32Array(records)
  let to = new Uint32Array(records)
  for (let i = 0; i < records; i++) from[i] = i
  const starts = new Uint32Array(256)
  for (let shift = 0; shift < 32; shift += 8) {
    starts.fill(0)
    for (let i = 0; i < records; i++) starts[(hashes[i]! >>> shift) & 0xff]!++
    let sum = 0
    for (let digit = 0; digit < 256; digit++) {
      const count = starts[digit]!
      starts[digit] = sum
      sum += count
    }
    for (let i = 0; i < records; i++) {
      const record = from[i]!
      const digit = (hashes[record]! >>> shift) & 0xff
      to[starts[digit]!++] = record
    }
    const swap = from
    from = to
    to = swap
  }
  return from
}
