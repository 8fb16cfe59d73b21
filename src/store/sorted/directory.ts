/**
 * Describes a window: a range of the log whose messages are stored sorted by topic, queue and
 * position. The bucket has such windows (backup/sortedWindow.ts), and so do the files of moved
 * messages (moved/movedFile.ts). Integers are big-endian:
 *
 *    directory   u32 crc, continued from that of the position · u32 blocks · u32 rows
 *                for each block:  u32 its end · u32 crc · u48 key of its first queue
 *                for each page:   u32 log offset of its first row · u32 crc
 *    rows        pages of 1024 rows, in log order: u32 log offset · u32 sorted offset
 *
 * A block is the unit of verification. It has whole messages: some of one queue, or all of several.
 * Offsets count from the start of the window.
 */
import { crc32 } from 'node:zlib'
import { partitionPoint } from '../../platform/index.ts'
import { topicSeed } from '../keyHash.ts'
import type { StoredMessageView } from '../storedMessageView.ts'

/** Only a block of one message is larger. */
export const SORTED_BLOCK_BYTES = 32 * 1024
/** Key of the bytes that follow the messages. */
export const REST_KEY = 2 ** 48 - 1
export const ROW_BYTES = 8
const PAGE_BYTES = 1024 * ROW_BYTES
const KEYS_PER_TOPIC = 2 ** 16
const BLOCKS_AT = 12
const BLOCK_RECORD_BYTES = 14
const PAGE_RECORD_BYTES = 8
/** A position is padded to this length, in names and for the checksum. */
const POSITION_DIGITS = 20

export interface SortedBlock {
  readonly end: number
  readonly crc: number
  readonly key: number
}

/** Returns the key by which a queue is sorted. Queues that share one are downloaded together. */
export function queueKey(topicHash: number, queueId: number): number {
  return (topicHash >>> 0) * KEYS_PER_TOPIC + Math.min(queueId >>> 0, KEYS_PER_TOPIC - 2)
}

export function isSameTopic(key: number, other: number): boolean {
  return Math.floor(key / KEYS_PER_TOPIC) === Math.floor(other / KEYS_PER_TOPIC)
}

export function keyOfMessage({ bytes, topicStart, topicEnd, queueId }: StoredMessageView): number {
  return queueKey(topicSeed(bytes.subarray(topicStart, topicEnd)), queueId)
}

/** Returns a position as a text that sorts like the number. */
export function paddedPosition(position: number): string {
  return String(position).padStart(POSITION_DIGITS, '0')
}

export function encodeDirectory(
  first: number,
  blocks: readonly SortedBlock[],
  rows: Buffer
): Buffer {
  const pages = Math.ceil(rows.length / PAGE_BYTES)
  const bytes = Buffer.alloc(
    BLOCKS_AT + blocks.length * BLOCK_RECORD_BYTES + pages * PAGE_RECORD_BYTES
  )
  let at = bytes.writeUInt32BE(blocks.length, 4)
  at = bytes.writeUInt32BE(rows.length / ROW_BYTES, at)
  for (const { end, crc, key } of blocks) {
    at = bytes.writeUInt32BE(end, at)
    at = bytes.writeUInt32BE(crc, at)
    at = bytes.writeUIntBE(key, at, 6)
  }
  for (let page = 0; page < rows.length; page += PAGE_BYTES) {
    at = bytes.writeUInt32BE(rows.readUInt32BE(page), at)
    at = bytes.writeUInt32BE(crc32(rows.subarray(page, page + PAGE_BYTES)), at)
  }
  bytes.writeUInt32BE(checksumOf(first, bytes), 0)
  return bytes
}

function checksumOf(first: number, directory: Buffer): number {
  return crc32(directory.subarray(4), crc32(paddedPosition(first)))
}

/** The verified directory of a window. Blocks and pages are numbered from 0. */
export class Directory {
  /** Positions [first, end) of the log. The end applies only if the window has all their bytes. */
  readonly first: number
  readonly end: number
  readonly blocks: number
  /** Size of all rows, bytes. */
  readonly rowsBytes: number
  readonly bytes: Buffer

  /** Returns null if the bytes are damaged, or belong to another position. */
  static decode(first: number, bytes: Buffer): Directory | null {
    const isIntact = bytes.length > BLOCKS_AT && bytes.readUInt32BE(0) === checksumOf(first, bytes)
    return isIntact ? new Directory(first, bytes) : null
  }

  private constructor(first: number, bytes: Buffer) {
    this.bytes = bytes
    this.blocks = bytes.readUInt32BE(4)
    this.rowsBytes = bytes.readUInt32BE(8) * ROW_BYTES
    this.first = first
    this.end = first + this.startOf(this.blocks)
  }

  /** Returns the sorted offset of a block, which is the end of the one before. */
  startOf(block: number): number {
    return block === 0 ? 0 : this.bytes.readUInt32BE(recordAt(block - 1))
  }

  /** Returns the size of the blocks [from, until), bytes. */
  sizeOf(from: number, until: number = from + 1): number {
    return this.startOf(until) - this.startOf(from)
  }

  keyOf(block: number): number {
    return this.bytes.readUIntBE(recordAt(block) + 8, 6)
  }

  /** Returns the block with a sorted offset; `blocks` if that is beyond the end. */
  blockAt(sortedAt: number): number {
    return partitionPoint(this.blocks, block => this.startOf(block + 1) <= sortedAt)
  }

  /** Returns the number after the blocks from `from` on that fit into `bytes`, at least one. */
  blockAfter(from: number, bytes: number): number {
    return Math.max(from + 1, this.blockAt(this.startOf(from) + bytes))
  }

  /** Returns the blocks that may have messages of a queue. */
  blocksOf(key: number): [from: number, until: number] {
    const from = partitionPoint(this.blocks, block => this.keyOf(block) < key)
    const until = partitionPoint(this.blocks, block => this.keyOf(block) <= key)
    const mayShare = from === until && from > 0 && this.sizeOf(from - 1) <= SORTED_BLOCK_BYTES
    return [mayShare ? from - 1 : from, until]
  }

  /** Returns the blocks that may have messages of a queue's topic. */
  blocksOfTopic(key: number): [from: number, until: number] {
    const first = key - (key % KEYS_PER_TOPIC)
    return [this.blocksOf(first)[0], this.blocksOf(first + KEYS_PER_TOPIC - 2)[1]]
  }

  hasBlock(block: number, bytes: Buffer): boolean {
    return crc32(bytes) === this.bytes.readUInt32BE(recordAt(block) + 4)
  }

  /** Returns the bytes of the page of rows that describes a position. */
  pageOf(position: number): { at: number; length: number } {
    const pages = Math.ceil(this.rowsBytes / PAGE_BYTES)
    const after = partitionPoint(pages, page => this.#positionOf(page * PAGE_BYTES) <= position)
    const at = (after - 1) * PAGE_BYTES
    return { at, length: Math.min(PAGE_BYTES, this.rowsBytes - at) }
  }

  /** Returns whether these are the whole pages from byte `at` of the rows on. */
  hasPages(pages: Buffer, at: number): boolean {
    for (let i = 0; i < pages.length; i += PAGE_BYTES) {
      const crc = this.bytes.readUInt32BE(this.#pageRecordAt(at + i) + 4)
      if (crc32(pages.subarray(i, i + PAGE_BYTES)) !== crc) return false
    }
    return true
  }

  /** Returns the sorted offset of a position, and how many bytes follow in both orders. */
  locate(position: number, page: Buffer): { sortedAt: number; length: number } {
    const rows = page.length / ROW_BYTES
    const startOf = (row: number): number => this.first + page.readUInt32BE(row * ROW_BYTES)
    const row = partitionPoint(rows, each => startOf(each) <= position) - 1
    const end =
      row + 1 < rows ? startOf(row + 1) : this.#positionOf(this.pageOf(position).at + PAGE_BYTES)
    const sortedAt = page.readUInt32BE(row * ROW_BYTES + 4) + position - startOf(row)
    return { sortedAt, length: end - position }
  }

  /** Returns the sorted offset of the row that begins at a position; -1 if there is none. */
  findRow(position: number, page: Buffer): number {
    const rows = page.length / ROW_BYTES
    const startOf = (row: number): number => this.first + page.readUInt32BE(row * ROW_BYTES)
    const row = partitionPoint(rows, each => startOf(each) < position)
    return row < rows && startOf(row) === position ? page.readUInt32BE(row * ROW_BYTES + 4) : -1
  }

  #positionOf(pageAt: number): number {
    if (pageAt >= this.rowsBytes) return this.end
    return this.first + this.bytes.readUInt32BE(this.#pageRecordAt(pageAt))
  }

  #pageRecordAt(pageAt: number): number {
    return recordAt(this.blocks) + (pageAt / PAGE_BYTES) * PAGE_RECORD_BYTES
  }
}

function recordAt(block: number): number {
  return BLOCKS_AT + block * BLOCK_RECORD_BYTES
}
