/**
 * One consume queue: the ordered index of the log's messages that belong to it. Its entries, called
 * units, have RocketMQ's format (`ConsumeQueue`).
 *
 *   unit         min          flushed            tailFirst...          max
 *    0 … trimmed | on disk ......................| in memory (tail) .....|
 *                              ^ tail covers everything from here on at least
 *
 * Its "offsets" number the units. They equal the message offsets unless the queue has gaps
 * (offsetGaps.ts).
 *
 * Only an apply appends. The tail's bytes never move while a checkpoint writes them: a full tail
 * grows into a new buffer, and `compact` shrinks it when nothing is being written.
 */

import { getInt32, getInt64, putInt32, putInt64 } from '../../protocol/index.ts'
import type { QueueRecord } from '../database/tablesCodec.ts'
import { invariant } from '../state/table.ts'
import type { Arrival } from './arrival.ts'

/** A unit of a consume queue. */
export interface QueueUnit {
  physicalOffset: number
  size: number
  /** Hash of the tag, or the due time of a delayed message. */
  tagsCode: number
}

/**
 * A unit: 20 bytes, big-endian.
 *    0  i64  physicalOffset  start of the stored message in the log
 *    8  i32  size            of the whole stored message, in bytes
 *   12  i64  tagsCode        hash of the tag (sign-extended), or a delayed message's due time in ms
 */
export const UNIT_BYTES = 20
const TAIL_UNITS_START = 16

/** Consecutive units in memory. `at` is the first byte of the first unit. */
export class UnitSpan {
  bytes: Uint8Array = EMPTY
  at = 0
  units = 0
}

const EMPTY = new Uint8Array(0)

export class ConsumeQueue implements Arrival {
  readonly topic: string
  readonly queueId: number
  /**
   * Unique among all queues of this process, so that cached blocks of a deleted queue are never
   * mistaken for its successor's.
   */
  readonly serial: number
  /** Hash state of the key index after this topic (keyHash.ts). */
  readonly keySeed: number
  /** First unit whose message is still in the log. */
  minOffset = 0
  /** One past the last unit. Invariant: minOffset <= maxOffset, flushedOffset <= maxOffset. */
  maxOffset = 0
  /** Offset of the last appended message minus its unit number. A cache of the queue's gaps. */
  skipped = 0
  /**
   * Offset after the last message that was delivered to a pull or pop since the store was opened.
   */
  deliveredOffset = 0
  /** Units below this offset are in the queue's files. */
  flushedOffset = 0
  /** Units below this offset are in the files and fdatasynced. */
  syncedOffset = 0
  /**
   * CRC of the checked units from the start of the block that contains `flushedOffset`
   * (queueChecks.ts).
   */
  flushedCrc = 0
  /** The same for `syncedOffset`. */
  syncedCrc = 0
  /** Units below this offset have no checksums, because they were never on this node. */
  checkedFrom = 0
  /**
   * The units from here to `minOffset` precede the log and have yet to be built on this node
   * (backfill/backfill.ts); -1 if there are none.
   */
  lacksFrom = -1
  /** The record in the state database is out of date. */
  changed = false
  /** The topic was deleted. Nothing of the queue is written any more. */
  removed = false
  arrivedFrom = -1
  #tail: Uint8Array = EMPTY
  #tailFirst = 0
  #tailUnits = 0

  constructor(topic: string, queueId: number, serial: number, keySeed: number) {
    this.topic = topic
    this.queueId = queueId
    this.serial = serial
    this.keySeed = keySeed
  }

  /** Memory of the tail. */
  get memoryBytes(): number {
    return this.#tail.length
  }

  /** Starts an empty queue at this offset. */
  beginAt(offset: number): void {
    this.restore({
      minOffset: offset,
      maxOffset: offset,
      syncedOffset: offset,
      maxCrc: 0,
      syncedCrc: 0,
      // Earlier units of the first block do not belong to the queue.
      checkedFrom: offset
    })
  }

  /** Restores the queue as the checkpoint left it, with no units in memory. */
  restore(record: Omit<QueueRecord, 'topic' | 'queueId' | 'lacksFrom'>): void {
    // The units in memory would move to other offsets.
    invariant(this.#tailUnits === 0, 'a queue begins before its first message')
    const { maxOffset } = record
    this.minOffset = record.minOffset
    this.maxOffset = maxOffset
    this.flushedOffset = maxOffset
    this.flushedCrc = record.maxCrc
    this.syncedOffset = record.syncedOffset
    this.syncedCrc = record.syncedCrc
    this.checkedFrom = record.checkedFrom
    this.#tailFirst = maxOffset
  }

  append(physicalOffset: number, size: number, tagsCode: number): void {
    const at = this.#tailUnits * UNIT_BYTES
    if (at === this.#tail.length) this.#grow()
    const tail = this.#tail
    putInt64(tail, at, physicalOffset)
    putInt32(tail, at + 8, size)
    putInt64(tail, at + 12, tagsCode)
    this.#tailUnits += 1
    this.maxOffset += 1
  }

  /**
   * Returns false if the unit is not in memory, or else sets `into` to all units from `offset` to
   * the end.
   */
  spanInMemory(offset: number, into: UnitSpan): boolean {
    if (offset < this.#tailFirst || offset >= this.maxOffset) return false
    into.bytes = this.#tail
    into.at = (offset - this.#tailFirst) * UNIT_BYTES
    into.units = this.maxOffset - offset
    return true
  }

  /**
   * Returns the bytes of the units [from, to), which must be in the tail. The view stays valid
   * until `compact`.
   */
  unflushedBytes(from: number, to: number): Uint8Array {
    if (from < this.#tailFirst || to > this.maxOffset) {
      throw new Error(`queue ${this.topic}/${this.queueId}: units ${from}-${to} are not in memory`)
    }
    return this.#tail.subarray(
      (from - this.#tailFirst) * UNIT_BYTES,
      (to - this.#tailFirst) * UNIT_BYTES
    )
  }

  /** Frees memory: keeps the units that are not flushed, and at most `hotUnits` before them. */
  compact(hotUnits: number): void {
    const first = Math.max(
      this.#tailFirst,
      Math.min(this.flushedOffset, Math.max(this.maxOffset - hotUnits, 0))
    )
    const units = this.maxOffset - first
    const capacityUnits = this.#tail.length / UNIT_BYTES
    if (first === this.#tailFirst && capacityUnits <= units * 2 + TAIL_UNITS_START) return
    // Only if it saves enough: otherwise an active queue would be copied at each checkpoint.
    if (this.#tailUnits < hotUnits * 2 && capacityUnits <= units * 4 + TAIL_UNITS_START) return
    const tail = new Uint8Array((units + TAIL_UNITS_START) * UNIT_BYTES)
    tail.set(
      this.#tail.subarray(
        (first - this.#tailFirst) * UNIT_BYTES,
        (this.maxOffset - this.#tailFirst) * UNIT_BYTES
      )
    )
    this.#tail = tail
    this.#tailFirst = first
    this.#tailUnits = units
  }

  arrivedMatches(tagHashes: ReadonlySet<number>): boolean {
    return this.arrivedFrom < 0 || this.mayMatch(this.arrivedFrom, tagHashes)
  }

  /** Returns false if the units from `offset` on are in memory, and none has one of these tags. */
  mayMatch(offset: number, tagHashes: ReadonlySet<number>): boolean {
    const span = new UnitSpan()
    if (!this.spanInMemory(offset, span)) return true
    for (let i = 0; i < span.units; i++) {
      if (tagHashes.has(unitTagsLow(span.bytes, span.at + i * UNIT_BYTES))) return true
    }
    return false
  }

  #grow(): void {
    const units = this.#tailUnits === 0 ? TAIL_UNITS_START : this.#tailUnits * 2
    const tail = new Uint8Array(units * UNIT_BYTES)
    tail.set(this.#tail)
    this.#tail = tail
  }
}

export function unitPosition(bytes: Uint8Array, at: number): number {
  return getInt64(bytes, at)
}

export function unitSize(bytes: Uint8Array, at: number): number {
  return getInt32(bytes, at + 8)
}

/** Returns the low 32 bits of the tag's hash, which tag filters compare. */
export function unitTagsLow(bytes: Uint8Array, at: number): number {
  return getInt32(bytes, at + 16)
}

export function decodeUnit(bytes: Uint8Array, at: number): QueueUnit {
  return {
    physicalOffset: getInt64(bytes, at),
    size: getInt32(bytes, at + 8),
    tagsCode: getInt64(bytes, at + 12)
  }
}
