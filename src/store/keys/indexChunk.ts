/**
 * The newest part of the key index, in memory: a hash table whose slots are the first bits of the
 * hashes. Reading them in order sorts the records incrementally, so a full chunk stalls nothing.
 *
 * A record of the key index: 16 bytes, big-endian; sorted by hash, then by position.
 *    0  u32  hash            of topic # key
 *    4  u48  physicalOffset  of the message; its higher bits are in the next field
 *   10  u48  storeTimestamp  ms
 */

import { partitionPoint } from '../../platform/index.ts'
import { getUint32, putInt32 } from '../../protocol/index.ts'
import { getPosition, getTimeAfter, putPositionAndTime } from '../database/packedPosition.ts'

export const RECORD_BYTES = 16
export const CHUNK_RECORDS = 65_536
/** Number of records that are sorted at once. */
const BLOCK_RECORDS = 1_024
/** A slot has more records only if many messages share a key. */
const INSERTION_SORT_MAX = 16

export const recordHash = (bytes: Uint8Array, at: number): number => getUint32(bytes, at)
export const recordPosition = (bytes: Uint8Array, at: number): number => getPosition(bytes, at + 4)
export const recordTime = (bytes: Uint8Array, at: number): number => getTimeAfter(bytes, at + 4)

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
export interface SealedChunk {
  readonly chunk: IndexChunk
  readonly range: RecordRange
  /** All keys of entries up to this index are in this chunk or an earlier one. */
  readonly completeIndex: number
  /**
   * Last entry with a record here. The chunk is not written before that entry is durable (R-D5).
   */
  readonly lastIndex: number
}

export class IndexChunk {
  readonly #hashes: Uint32Array
  readonly #positions: Float64Array
  readonly #times: Float64Array
  /** Number of the newest record, from 1, by the first bits of its hash; 0 for none. */
  readonly #newest: Uint32Array
  /** Number of the previous record with the same first bits. */
  readonly #before: Uint32Array
  readonly #slotShift: number
  readonly range = new RecordRange()
  records = 0

  constructor(capacity: number) {
    this.#hashes = new Uint32Array(capacity)
    this.#positions = new Float64Array(capacity)
    this.#times = new Float64Array(capacity)
    this.#slotShift = Math.min(31, Math.clz32(capacity - 1))
    this.#newest = new Uint32Array(2 ** (32 - this.#slotShift))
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
    const slot = hash >>> this.#slotShift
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
    let i = this.#newest[hash >>> this.#slotShift]! - 1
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

  /** Yields the encoded records in their order, in blocks that are valid until the next one. */
  *sortedBlocks(): Generator<Buffer, void> {
    // Any other type of array would slow down the integer codecs, which the whole broker shares.
    const bytes = Buffer.allocUnsafeSlow(BLOCK_RECORDS * RECORD_BYTES)
    for (let slot = 0; slot < this.#newest.length; ) {
      const order: number[] = []
      while (slot < this.#newest.length && order.length < BLOCK_RECORDS / 2)
        this.#addSlot(slot++, order)
      for (let from = 0; from < order.length; from += BLOCK_RECORDS)
        yield this.#encode(order, from, bytes)
    }
  }

  /** Appends the numbers of a slot's records, by hash and then in order of arrival. */
  #addSlot(slot: number, order: number[]): void {
    const hashes = this.#hashes
    const first = order.length
    for (let i = this.#newest[slot]! - 1; i >= 0; i = this.#before[i]! - 1) order.push(i)
    if (order.length - first > INSERTION_SORT_MAX) {
      const sorted = order.splice(first).sort((a, b) => hashes[a]! - hashes[b]! || a - b)
      for (const record of sorted) order.push(record)
      return
    }
    for (let next = first + 1; next < order.length; next++) {
      const record = order[next]!
      let at = next
      for (; at > first && hashes[order[at - 1]!]! >= hashes[record]!; at--)
        order[at] = order[at - 1]!
      order[at] = record
    }
  }

  #encode(order: readonly number[], from: number, into: Buffer): Buffer {
    let at = 0
    for (let i = from; i < order.length && at < into.length; i++, at += RECORD_BYTES) {
      const record = order[i]!
      putInt32(into, at, this.#hashes[record]!)
      putPositionAndTime(into, at + 4, this.#positions[record]!, this.#times[record]!)
    }
    return into.subarray(0, at)
  }
}

export type KeySearch = Record<'hash' | 'beginTime' | 'endTime' | 'belowPosition', number>

/** Like `IndexChunk.search`, for sorted records. */
export function searchSorted(
  bytes: Uint8Array,
  records: number,
  { hash, beginTime, endTime, belowPosition }: KeySearch,
  max: number,
  into: number[]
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
