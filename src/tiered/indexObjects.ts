/**
 * The indexes beside a segment's parts, from which a new member builds its queues and key index
 * (R-H13). Each covers the messages that start in 128 MiB of the log:
 *
 *    0  u32  crc      over the rest, continued from that of the name and the segment's last entry
 *    4  u8   format
 *    5  …    blocks   see indexBlocks.ts
 */
import { crc32 } from 'node:zlib'
import { type Entry, EntryKind } from '../raft/index.ts'
import {
  readIfExists,
  StoredMessageView,
  type StoredSegment,
  visitMessages,
  writeVerified
} from '../store/parts.ts'
import type { Bucket } from './bucket.ts'
import { IndexWriter } from './indexBlocks.ts'
import { indexName, PART_BYTES, type Range, sliceAt } from './layout.ts'

/** Log that one index covers. Its units take about 25 MB of memory for the smallest messages. */
export const INDEXED_BYTES = 8 * PART_BYTES
/** Only messages that consist of keys have a larger index. It is not stored. */
const INDEX_BYTES_MAX = 32 * 1024 * 1024
const FORMAT = 1
const BLOCKS_AT = 5

/** The checksum of the last entry distinguishes the segment from that of a group's clone. */
type SegmentId = Pick<StoredSegment, 'folder' | 'lastHeaderCrc'>

/** Resolves to the blocks of an index; to null if it is missing, damaged, or of another log. */
export async function readIndex(
  bucket: Bucket,
  segment: SegmentId,
  first: number
): Promise<Buffer | null> {
  const bytes = await readIfExists(bucket, indexName(segment.folder, first))
  if (bytes === null || bytes[4] !== FORMAT) return null
  return bytes.readUInt32BE(0) === crcOf(segment, first, bytes) ? bytes.subarray(BLOCKS_AT) : null
}

function crcOf({ folder, lastHeaderCrc }: SegmentId, first: number, object: Buffer): number {
  return crc32(object.subarray(4), crc32(`${indexName(folder, first)} ${lastHeaderCrc}`))
}

/** Builds the indexes of a segment from its entries, and uploads them. */
export class SegmentIndexer {
  readonly #bucket: Bucket
  readonly #id: SegmentId
  readonly #segment: Range
  readonly #view = new StoredMessageView()
  /** Complete indexes that are not uploaded yet. */
  readonly #complete: { first: number; blocks: Buffer[] }[] = []
  #range: Range
  #blocks: Buffer[] = []
  #bytes = 0
  #writer = this.#newWriter()

  constructor(bucket: Bucket, id: SegmentId, segment: Range) {
    this.#bucket = bucket
    this.#id = id
    this.#segment = segment
    this.#range = sliceAt(segment, segment.first, INDEXED_BYTES)
  }

  add(entry: Entry): void {
    if (entry.kind !== EntryKind.messages) return
    visitMessages(entry, this.#view, message => {
      while (message.physicalOffset >= this.#range.end) this.#completeIndex()
      if (this.#bytes <= INDEX_BYTES_MAX) this.#writer.add(message)
    })
  }

  /** Uploads the indexes that are complete, unless an earlier attempt has. */
  async upload(): Promise<void> {
    for (const { first, blocks } of this.#complete.splice(0)) {
      if ((await readIndex(this.#bucket, this.#id, first).catch(() => null)) !== null) continue
      const object = Buffer.concat([Buffer.of(0, 0, 0, 0, FORMAT), ...blocks])
      object.writeUInt32BE(crcOf(this.#id, first, object))
      await writeVerified(this.#bucket, indexName(this.#id.folder, first), object)
    }
  }

  /** Uploads the rest. Call it after the last entry. */
  finish(): Promise<void> {
    while (this.#range.first < this.#segment.end) this.#completeIndex()
    return this.upload()
  }

  #completeIndex(): void {
    const { first, end } = this.#range
    this.#writer.flush()
    if (this.#bytes <= INDEX_BYTES_MAX) this.#complete.push({ first, blocks: this.#blocks })
    this.#range = { first: end, end: Math.min(end + INDEXED_BYTES, this.#segment.end) }
    this.#blocks = []
    this.#bytes = 0
    this.#writer = this.#newWriter()
  }

  #newWriter(): IndexWriter {
    return new IndexWriter(block => {
      this.#blocks.push(block)
      this.#bytes += block.length
    })
  }
}
