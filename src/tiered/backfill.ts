/**
 * Builds the consume queues and the key index for tiered storage on a member whose log came from a
 * snapshot or a restore. It reads the bucket once, newest part first, and prepends the units to the
 * queues. Until then, reads of those units fail with a retriable error (R-H7).
 *
 *    start ────────── unindexed.before ──────────────────────────▶ log
 *          to be read      ◀── moves      in queues and key index
 */
import { putInt32, putInt64 } from '../protocol/index.ts'
import type { KeyValueChange } from '../store/index.ts'
import {
  addKeys,
  belongsToQueue,
  type ConsumeQueue,
  encodeNumber,
  type KeySink,
  type StoredMessageView,
  scanMessages,
  type TieredHost,
  tagsCodeOf,
  UNIT_BYTES
} from '../store/parts.ts'
import { PART_BYTES, type Range, sliceAt } from './layout.ts'
import { prependUnits } from './prependUnits.ts'

/** Log that one step reads. Its units are in memory: about 25 MB for the smallest messages. */
const STEP_BYTES = 8 * PART_BYTES
/** Units of a gap that are written at once. */
const GAP_UNITS_MAX = 500_000
const NO_KEYS: KeySink = { add: () => {} }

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
  #hasBegun = false
  #isStopped = false

  constructor(host: TieredHost) {
    this.#host = host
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
    const range = sliceAt(stored, Math.min(before, stored.end) - 1, STEP_BYTES)
    const found = new Map<ConsumeQueue, Units>()
    if (index === null) await this.#scan(range, found, NO_KEYS, async () => {})
    else
      await index.addOlder((sink, awaitCapacity) => this.#scan(range, found, sink, awaitCapacity))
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

  #scan(
    { first, end }: Range,
    found: Map<ConsumeQueue, Units>,
    keys: KeySink,
    awaitCapacity: () => Promise<void>
  ): Promise<void> {
    const { queues, tables, delayLevelsMs, log, whole } = this.#host
    const message = (view: StoredMessageView, entryIndex: number): void => {
      const { bytes, physicalOffset } = view
      if (physicalOffset < first || !belongsToQueue(view.sysFlag)) return
      const queue = queues.findByBytes(bytes, view.topicStart, view.topicEnd, view.queueId)
      if (queue === null || queue.lacksFrom < 0) return
      if (physicalOffset < tables.tiered.bornAt(queue.topic)) return
      view.scanProperties()
      addKeys(keys, view, queue.keySeed, entryIndex)
      const unit = tables.gaps.of(queue.topic, queue.queueId).unitOf(view.queueOffset)
      // An interrupted step may have written the units already.
      if (unit >= queue.minOffset) return
      const units = found.get(queue) ?? new Units(unit)
      if (units.end !== unit)
        throw new Error(
          `queue ${queue.topic}/${queue.queueId}: tiered storage lacks unit ${units.end}`
        )
      found.set(queue, units)
      units.add(physicalOffset, view.size, tagsCodeOf(view, queue, delayLevelsMs))
    }
    const chunkDone = async (): Promise<boolean> => {
      this.#throwIfStopped()
      await awaitCapacity()
      return true
    }
    const visitor = { message, chunkDone, readFailed: (error: unknown) => Promise.reject(error) }
    return scanMessages(log(), whole, { fromPosition: first, endPosition: end }, visitor)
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
      const position = tables.tiered.gapFrom(range.end)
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
