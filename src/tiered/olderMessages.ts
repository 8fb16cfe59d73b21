/**
 * Supplies the store's backfill (store/backfill) with the messages in the bucket. It reads the
 * bucket's indexes. Where an index is missing, it reads the log instead (R-H13).
 */
import {
  type OlderRange,
  type StoredMessageView,
  type StoredSegment,
  scanMessages,
  type TieredHost
} from '../store/parts.ts'
import type { Bucket } from './bucket.ts'
import { blocksOf, IndexReader, IndexWriter } from './indexBlocks.ts'
import { INDEXED_BYTES, readIndex } from './indexObjects.ts'
import { type Range, sliceAt } from './layout.ts'

/** Failed reads of an index after which the log is tried instead. */
const INDEX_FAILURES_MAX = 3

export class OlderMessages {
  readonly #host: TieredHost
  readonly #bucket: Bucket
  #indexFailures = 0

  constructor(host: TieredHost, bucket: Bucket) {
    this.#host = host
    this.#bucket = bucket
  }

  /** Returns the last range with an index of its own that begins before a position, or null. */
  rangeBefore(before: number): OlderRange | null {
    const { tiered } = this.#host.tables
    const segment = tiered.segments.findLast(({ firstPosition }) => firstPosition < before)
    if (segment === undefined) return null
    const stored = { first: segment.firstPosition, end: tiered.endOf(segment) }
    const range = sliceAt(stored, Math.min(before, stored.end) - 1, INDEXED_BYTES)
    const read: OlderRange['read'] = async (visit, pause) => {
      const blocks = await this.#readIndex(segment, range)
      const reader = new IndexReader()
      const take = (block: Buffer): void => reader.read(block, visit)
      if (blocks === null) return await this.#scan(range, new IndexWriter(take), pause)
      for (const block of blocksOf(blocks)) {
        take(block)
        await pause()
      }
    }
    return { ...range, isStored: true, read }
  }

  /** Resolves to null if the log must be read instead. A short outage does not trigger that. */
  async #readIndex(segment: StoredSegment, { first }: Range): Promise<Buffer | null> {
    try {
      const blocks = await readIndex(this.#bucket, segment, first)
      this.#indexFailures = 0
      return blocks
    } catch (error) {
      if (++this.#indexFailures < INDEX_FAILURES_MAX) throw error
      this.#indexFailures = 0
      return null
    }
  }

  /** Builds the index of a range from the log. */
  async #scan({ first, end }: Range, into: IndexWriter, rest: () => Promise<void>): Promise<void> {
    const { log, whole } = this.#host
    const visitor = {
      message(view: StoredMessageView): void {
        if (view.physicalOffset >= first) into.add(view)
      },
      chunkDone: () => rest().then(() => true),
      readFailed: (error: unknown) => Promise.reject(error)
    }
    await scanMessages(log(), whole, { fromPosition: first, endPosition: end }, visitor)
    into.flush()
  }
}
