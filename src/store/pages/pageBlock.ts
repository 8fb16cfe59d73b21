/**
 * A block of the page index describes 1 MiB of a segment. Big-endian:
 *
 *    0  u32  crc         over the rest
 *    4  u32  version     1
 *    8  f64  first       position in the log
 *   16  f64  lastIndex   the entry that completed the block
 *   24  u32  headerCrc   of that entry, whose chain identifies the log up to there
 *   28  u32  bytes       of entries; fewer than the block's only at the end of a segment
 *
 * Then, for each page of 4 KiB:
 *
 *    0  u32  crc         of the log from the block's start to the page's end, so that one
 *                        computation verifies any number of consecutive pages
 *    4  u48  earliestMs  lowest store time in the entries that overlap the page; 0: unknown
 *   10  u16  spreadMs    highest store time minus the lowest
 */
import { crc32 } from '../../platform/index.ts'
import { getStoreTimestamp, getUint32 } from '../../protocol/index.ts'
import { ENTRY_HEADER_BYTES, type Entry, EntryKind, entryHeaderCrc } from '../../raft/index.ts'

export const PAGE_BYTES = 4096
export const BLOCK_BYTES = 1024 * 1024
const VERSION = 1
const HEADER_BYTES = 32
const RECORD_BYTES = 12
const SPREAD_MS_MAX = 0xffff
const TIME_MS_MAX = 2 ** 48 - 1

export type StoreTimes = readonly [earliestMs: number, latestMs: number]
/** Those of an entry without messages. */
export const NO_STORE_TIMES: StoreTimes = [Number.POSITIVE_INFINITY, 0]

/** Where blocks begin and end. Each segment begins with a new one. */
export class PageGeometry {
  readonly segmentBytes: number
  /** Size of an encoded block. */
  readonly encodedBytes: number

  constructor(segmentBytes: number) {
    this.segmentBytes = segmentBytes
    const pages = Math.ceil(Math.min(segmentBytes, BLOCK_BYTES) / PAGE_BYTES)
    this.encodedBytes = HEADER_BYTES + pages * RECORD_BYTES
  }

  segmentFirst(position: number): number {
    return Math.floor(position / this.segmentBytes) * this.segmentBytes
  }

  blockFirst(position: number): number {
    const segment = this.segmentFirst(position)
    return segment + Math.floor((position - segment) / BLOCK_BYTES) * BLOCK_BYTES
  }

  blockEnd(position: number): number {
    const segmentEnd = this.segmentFirst(position) + this.segmentBytes
    return Math.min(this.blockFirst(position) + BLOCK_BYTES, segmentEnd)
  }

  /** Whether the position is in the last block of its segment. */
  isLastBlock(position: number): boolean {
    return this.blockEnd(position) % this.segmentBytes === 0
  }
}

/** A verified block. Its methods take log positions from `first` to `end`. */
export class PageBlock {
  readonly bytes: Buffer
  readonly first: number
  /** End of the entries in it. */
  readonly end: number

  constructor(bytes: Buffer) {
    this.bytes = bytes
    this.first = bytes.readDoubleBE(8)
    this.end = this.first + bytes.readUInt32BE(28)
  }

  /** Returns null unless the bytes are an intact block that begins at `first`. */
  static decode(bytes: Buffer, first: number): PageBlock | null {
    const isIntact = bytes.readUInt32BE(0) === crc32(bytes.subarray(4))
    const isOwn = bytes.readUInt32BE(4) === VERSION && bytes.readDoubleBE(8) === first
    return isIntact && isOwn ? new PageBlock(bytes) : null
  }

  get lastIndex(): number {
    return this.bytes.readDoubleBE(16)
  }

  get headerCrc(): number {
    return this.bytes.readUInt32BE(24)
  }

  /** Rounds down to a page boundary. */
  pageFirst(position: number): number {
    return this.first + Math.floor((position - this.first) / PAGE_BYTES) * PAGE_BYTES
  }

  /** Rounds up to a page boundary, but not beyond `end`. */
  pageEnd(position: number): number {
    return Math.min(this.end, this.pageFirst(position + PAGE_BYTES - 1))
  }

  /** Returns the CRC of the log from `first` to a result of `pageFirst` or `pageEnd`. */
  crcUntil(boundary: number): number {
    return boundary === this.first ? 0 : getUint32(this.bytes, recordAt(boundary - 1 - this.first))
  }

  /** Returns bounds of the store time of the message at this position; null if it has none. */
  timesAt(position: number): StoreTimes | null {
    const at = recordAt(position - this.first)
    const earliestMs = this.bytes.readUIntBE(at + 4, 6)
    return earliestMs === 0 ? null : [earliestMs, earliestMs + this.bytes.readUInt16BE(at + 10)]
  }
}

function recordAt(inBlock: number): number {
  return HEADER_BYTES + Math.floor(inBlock / PAGE_BYTES) * RECORD_BYTES
}

function storeTimesOf({ kind, count, bytes }: Entry): StoreTimes {
  if (kind !== EntryKind.messages) return NO_STORE_TIMES
  let [earliestMs, latestMs] = NO_STORE_TIMES
  for (let i = 0, at = ENTRY_HEADER_BYTES; i < count; i++, at += getUint32(bytes, at)) {
    earliestMs = Math.min(earliestMs, getStoreTimestamp(bytes, at))
    latestMs = Math.max(latestMs, getStoreTimestamp(bytes, at))
  }
  return [earliestMs, latestMs]
}

/** Builds consecutive blocks from verified, committed entries. */
export class PageBlockBuilder {
  readonly #geometry: PageGeometry
  readonly #completed: (block: PageBlock) => void
  #first: number
  #end: number
  #encoded: Buffer
  /** Bytes of the open block that `#crc` covers. */
  #filled = 0
  #crc = 0
  /** Store times in the open page. */
  #earliestMs = Number.POSITIVE_INFINITY
  #latestMs = 0

  /** `first` is the position of the first block. Bytes before it are ignored. */
  constructor(geometry: PageGeometry, first: number, completed: (block: PageBlock) => void) {
    this.#geometry = geometry
    this.#completed = completed
    this.#first = first
    this.#end = geometry.blockEnd(first)
    this.#encoded = Buffer.alloc(geometry.encodedBytes)
  }

  /** Position of the open block. */
  get first(): number {
    return this.#first
  }

  /** Adds the next entry. The first one must not begin after the first block does. */
  add(entry: Entry, times = storeTimesOf(entry)): void {
    const { position, bytes } = entry
    // The entry did not fit into the rest of the previous segment.
    while (position >= this.#end) this.#closeBlock(entry)
    for (let from = this.#first + this.#filled - position; from < bytes.length; ) {
      const pageEnd = from + PAGE_BYTES - (this.#filled % PAGE_BYTES)
      const to = Math.min(bytes.length, pageEnd, this.#end - position)
      this.#earliestMs = Math.min(this.#earliestMs, times[0])
      this.#latestMs = Math.max(this.#latestMs, times[1])
      this.#crc = crc32(bytes.subarray(from, to), this.#crc)
      this.#filled += to - from
      from = to
      if (to === pageEnd) this.#closePage()
      if (position + to === this.#end) this.#closeBlock(entry)
    }
  }

  #closePage(): void {
    const at = recordAt(this.#filled - 1)
    const earliestMs = this.#earliestMs
    const spreadMs = this.#latestMs - earliestMs
    this.#encoded.writeUInt32BE(this.#crc, at)
    if (earliestMs > 0 && earliestMs <= TIME_MS_MAX && spreadMs <= SPREAD_MS_MAX) {
      this.#encoded.writeUIntBE(earliestMs, at + 4, 6)
      this.#encoded.writeUInt16BE(spreadMs, at + 10)
    }
    this.#earliestMs = Number.POSITIVE_INFINITY
    this.#latestMs = 0
  }

  #closeBlock(last: Entry): void {
    if (this.#filled % PAGE_BYTES !== 0) this.#closePage()
    const encoded = this.#encoded
    encoded.writeUInt32BE(VERSION, 4)
    encoded.writeDoubleBE(this.#first, 8)
    encoded.writeDoubleBE(last.index, 16)
    encoded.writeUInt32BE(entryHeaderCrc(last.bytes), 24)
    encoded.writeUInt32BE(this.#filled, 28)
    encoded.writeUInt32BE(crc32(encoded.subarray(4)), 0)
    this.#first = this.#end
    this.#end = this.#geometry.blockEnd(this.#first)
    this.#encoded = Buffer.alloc(encoded.length)
    this.#filled = 0
    this.#crc = 0
    this.#completed(new PageBlock(encoded))
  }
}
