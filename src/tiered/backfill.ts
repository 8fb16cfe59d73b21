/**
 * Builds the consume queues and the key index for tiered storage on a member whose log came from a
 * snapshot or a restore. It reads the bucket's indexes, newest first, and prepends the units to the
 * queues. Where an index is missing, it reads the log instead (R-H13).
 * Until then, reads of those units fail with a retriable error (R-H7).
 *
 *    start ────────── unindexed.before ──────────────────────────▶ log
 *          to be read      ◀── moves      in queues and key index
 */
import { crc32 } from 'node:zlib'
import { endOfTick } from '../platform/index.ts'
import { getInt64, putInt32, putInt64 } from '../protocol/index.ts'
import type { KeyValueChange } from '../store/index.ts'
import {
  type ConsumeQueue,
  encodeNumber,
  isMarkersTopic,
  type KeySink,
  levelDelayMs,
  SCHEDULE_TOPIC,
  type StoredMessageView,
  type StoredSegment,
  scanMessages,
  type TieredHost,
  UNIT_BYTES,
  writtenOff,
  writtenOffBefore
} from '../store/parts.ts'
import type { Bucket } from './bucket.ts'
import { blocksOf, IndexReader, IndexWriter } from './indexBlocks.ts'
import { INDEXED_BYTES, readIndex } from './indexObjects.ts'
import { type Range, sliceAt } from './layout.ts'

/** Failed reads of an index after which the log is tried instead. */
const INDEX_FAILURES_MAX = 3
/** Units of a gap that are written at once. */
const GAP_UNITS_MAX = 500_000

/** Consecutive units of a queue. */
class Units {
  readonly first: number
  end: number
  #bytes = Buffer.alloc(16 * UNIT_BYTES)

  constructor(first: number) {
    this.first = first
    this.end = first
  }

  get bytes(): Buffer {
    return this.#bytes.subarray(0, (this.end - this.first) * UNIT_BYTES)
  }

  add(position: number, size: number, tagsCode: number): void {
    const at = (this.end - this.first) * UNIT_BYTES
    if (at === this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes], 2 * at)
    putInt64(this.#bytes, at, position)
    putInt32(this.#bytes, at + 8, size)
    putInt64(this.#bytes, at + 12, tagsCode)
    this.end += 1
  }
}

export class Backfill {
  readonly #host: TieredHost
  readonly #bucket: Bucket
  #indexFailures = 0
  #hasBegun = false
  #isStopped = false

  constructor(host: TieredHost, bucket: Bucket) {
    this.#host = host
    this.#bucket = bucket
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Resolves to whether more work remains. */
  async step(): Promise<boolean> {
    const { tables, unindexed, machine, checkpoints, index, logger } = this.#host
    const { before } = unindexed
    if (before === 0 || machine.isReplaying || tables.trim.position < before) return false
    const segment = tables.tiered.segments.findLast(({ firstPosition }) => firstPosition < before)
    if (segment === undefined) return await this.#finish()
    if (!this.#hasBegun)
      logger.info('Indexing tiered storage', { bytes: before - tables.keptFrom(0) })
    this.#hasBegun = true
    const stored = { first: segment.firstPosition, end: tables.tiered.endOf(segment) }
    const range = sliceAt(stored, Math.min(before, stored.end) - 1, INDEXED_BYTES)
    const found = new Map<ConsumeQueue, Units>()
    const blocks = await this.#readIndex(segment, range)
    const collect = async (keys: KeySink, awaitCapacity: () => Promise<void>): Promise<void> => {
      const reader = new IndexReader()
      const take = (block: Buffer): void =>
        reader.read(block, message => this.#add(message, found, keys))
      const rest = async (): Promise<void> => {
        this.#throwIfStopped()
        await awaitCapacity()
      }
      if (blocks === null) return await this.#scan(range, new IndexWriter(take), rest)
      for (const block of blocksOf(blocks)) {
        take(block)
        await endOfTick(this.#host.platform.clock)
        await rest()
      }
    }
    await index.addOlder(collect)
    await checkpoints.amend(async changes => {
      for (const [queue, units] of found) {
        this.#throwIfStopped()
        await this.#prepend(queue, units, range, changes)
      }
      // 0 would mean that indexing is complete. No message starts at position 0.
      unindexed.before = Math.max(1, range.first)
      changes.push(encodeNumber('unindexed', unindexed.before))
    })
    await checkpoints.sync()
    return range.first > tables.keptFrom(0) || (await this.#finish())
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

  #add(message: IndexReader, found: Map<ConsumeQueue, Units>, keys: KeySink): void {
    const { queues, tables, delayLevelsMs } = this.#host
    const { topic, queueId, physicalOffset } = message
    if (isMarkersTopic(topic)) message.addKeys(keys)
    const queue = queues.findByBytes(topic, 0, topic.length, queueId)
    if (queue === null || queue.lacksFrom < 0) return
    if (physicalOffset < tables.tiered.topicStartPosition(queue.topic)) return
    message.addKeys(keys)
    const unit = tables.gaps.of(queue.topic, queueId).unitOf(message.queueOffset)
    // An interrupted step may have written the units already.
    if (unit >= queue.minOffset) return
    const units = found.get(queue) ?? new Units(unit)
    const lost = writtenOffBefore(tables, physicalOffset)
    while (lost !== undefined && units.end < unit) units.add(lost.from, 0, 0)
    if (units.end !== unit)
      throw new Error(`queue ${queue.topic}/${queueId}: tiered storage lacks unit ${units.end}`)
    found.set(queue, units)
    const tagsCode =
      queue.topic === SCHEDULE_TOPIC
        ? message.storeTimestamp + levelDelayMs(queueId, delayLevelsMs)
        : message.tagsHash
    units.add(physicalOffset, message.size, tagsCode)
  }

  async #prepend(
    queue: ConsumeQueue,
    units: Units,
    range: Range,
    changes: KeyValueChange[]
  ): Promise<void> {
    const { tables } = this.#host
    const isNeeded = (): boolean => !queue.removed && range.first >= tables.keptFrom(0)
    while (isNeeded() && units.end < queue.minOffset) {
      const lastPosition = getInt64(units.bytes, units.bytes.length - UNIT_BYTES)
      const gap = tables.tiered.gapFrom(range.end)
      const next = writtenOff(tables).ranges.find(({ from }) => from > lastPosition)
      const position = next !== undefined && (gap < 0 || next.from < gap) ? next.from : gap
      if (position < 0)
        throw new Error(
          `queue ${queue.topic}/${queue.queueId}: tiered storage lacks unit ${units.end}`
        )
      const lost = new Units(Math.max(units.end, queue.minOffset - GAP_UNITS_MAX))
      while (lost.end < queue.minOffset) lost.add(position, 0, 0)
      await prependUnits(this.#host, queue, lost, changes, isNeeded)
    }
    await prependUnits(this.#host, queue, units, changes, isNeeded)
  }

  async #finish(): Promise<false> {
    const { queues, machine, checkpoints, unindexed, logger } = this.#host
    await checkpoints.amend(async changes => {
      for (const queue of queues.all()) {
        if (queue.lacksFrom >= 0) machine.markDirty(queue)
        queue.lacksFrom = -1
      }
      unindexed.before = 0
      changes.push(encodeNumber('unindexed', 0))
    })
    if (this.#hasBegun) logger.info('Tiered storage is indexed')
    return false
  }

  #throwIfStopped(): void {
    if (this.#isStopped) throw new Error('the store is shutting down')
  }
}

/**
 * Prepends units to a queue and extends the checksums over them. Call it within
 * `Checkpoints.amend`. It changes nothing once `isNeeded` returns false.
 */
async function prependUnits(
  { files, machine }: Pick<TieredHost, 'files' | 'machine'>,
  queue: ConsumeQueue,
  { first, bytes }: { readonly first: number; readonly bytes: Buffer },
  changes: KeyValueChange[],
  isNeeded: () => boolean
): Promise<void> {
  if (!isNeeded()) return
  const { geometry } = files.checks
  const end = first + bytes.length / UNIT_BYTES
  // The new units share this block, and its checksum, with the queue's first ones.
  const shared = geometry.blockFirst(end - 1)
  const sharedEnd = Math.min(geometry.blockEnd(shared), queue.flushedOffset)
  const block = sharedEnd > end ? await files.readBlock(queue, shared) : Buffer.alloc(0)
  if (block === null) throw files.damaged(queue, end, 'are damaged or missing')
  await files.write(queue, first, bytes)
  if (!isNeeded()) return
  const units = Buffer.concat([bytes, block.subarray((end - shared) * UNIT_BYTES)])
  const crcUpTo = (blockFirst: number, to: number): number =>
    crc32(units.subarray(Math.max(0, blockFirst - first) * UNIT_BYTES, (to - first) * UNIT_BYTES))
  for (let at = geometry.blockFirst(first); at <= shared; at = geometry.blockEnd(at)) {
    const blockEnd = geometry.blockEnd(at)
    if (blockEnd > queue.flushedOffset) queue.flushedCrc = crcUpTo(at, queue.flushedOffset)
    else changes.push(files.checks.record(queue, at, crcUpTo(at, blockEnd)))
    if (blockEnd > queue.syncedOffset) queue.syncedCrc = crcUpTo(at, queue.syncedOffset)
    files.evictBlock(queue, at)
  }
  queue.minOffset = first
  queue.checkedFrom = first
  machine.markDirty(queue)
}
