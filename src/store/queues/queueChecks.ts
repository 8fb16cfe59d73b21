/**
 * Checksums of the consume queue files. RocketMQ's units have no space for one, so there is one
 * CRC-32 for each block of 1024 units. The checksums of complete blocks are records in the state
 * database, written in the batch that makes their units valid. That of the last, growing block is
 * in the queue's own record. It is updated incrementally, so nothing is read for it, and an apply
 * does not touch checksums.
 *
 *   C topic 00 u32 queueId u48 first unit   u32 crc
 *
 * A queue from a snapshot starts in the middle of a block, and so does the CRC of that block
 * (`queue.checkedFrom`). All later units are checked, because a truncated file reads as zeros once
 * it has grown again.
 *
 * Lost, torn, stale and misdirected writes are detected, because each key identifies a block of a
 * queue.
 */
import { crc32 } from 'node:zlib'
import { getUint32, putInt32, putUint48 } from '../../protocol/index.ts'
import { deleteRange, type KeyValueChange, type KeyValueStore } from '../database/keyValueStore.ts'
import { RecordKind } from '../database/tablesCodec.ts'
import { type ConsumeQueue, UNIT_BYTES } from './consumeQueue.ts'

export const BLOCK_UNITS = 1024
const KEY_TAIL_BYTES = 10

/** Assigns units to blocks. Blocks restart with each file, so that none spans two. */
export class BlockGeometry {
  readonly fileUnits: number

  constructor(fileBytes: number) {
    this.fileUnits = Math.max(1, Math.ceil(fileBytes / UNIT_BYTES))
  }

  fileFirst(unit: number): number {
    return unit - (unit % this.fileUnits)
  }

  blockFirst(unit: number): number {
    const inFile = unit % this.fileUnits
    return unit - (inFile % BLOCK_UNITS)
  }

  /** Returns the end of the block that starts with `first`: one past its last unit. */
  blockEnd(first: number): number {
    return Math.min(first + BLOCK_UNITS, this.fileFirst(first) + this.fileUnits)
  }

  /**
   * Whether the block contains units of messages that still exist. An empty queue may have no file.
   */
  isNeeded({ minOffset, flushedOffset }: ConsumeQueue, first: number): boolean {
    return Math.min(this.blockEnd(first), flushedOffset) > minOffset
  }
}

export class QueueChecksums {
  readonly geometry: BlockGeometry
  readonly #state: KeyValueStore
  /** CRCs of written blocks whose records are not yet in the state database. */
  readonly #pending = new Map<string, number>()

  constructor(state: KeyValueStore, geometry: BlockGeometry) {
    this.#state = state
    this.geometry = geometry
  }

  /**
   * Called when the units from `queue.flushedOffset` on were written to the file. Advances
   * `flushedOffset` and `flushedCrc`, and adds records of completed blocks to `changes`.
   */
  flushed(queue: ConsumeQueue, bytes: Uint8Array, changes: KeyValueChange[]): void {
    let unit = queue.flushedOffset
    let crc = queue.flushedCrc
    let at = 0
    while (at < bytes.length) {
      const first = this.geometry.blockFirst(unit)
      const end = this.geometry.blockEnd(first)
      const units = Math.min(end - unit, (bytes.length - at) / UNIT_BYTES)
      crc = checkedCrc(queue, unit, bytes.subarray(at, at + units * UNIT_BYTES), crc)
      unit += units
      at += units * UNIT_BYTES
      if (unit < end) break
      if (end > queue.checkedFrom) changes.push(this.record(queue, first, crc))
      crc = 0
    }
    queue.flushedOffset = unit
    queue.flushedCrc = crc
  }

  /** Returns the record of a whole block. Reads of this process use it at once. */
  record(queue: ConsumeQueue, first: number, crc: number): KeyValueChange {
    const key = blockRecordKey(queue.topic, queue.queueId, first)
    this.#pending.set(key.toString('latin1'), crc)
    const value = Buffer.alloc(4)
    putInt32(value, 0, crc)
    return { key, value }
  }

  /** Called when all records returned so far are in the state database. */
  committed(): void {
    this.#pending.clear()
  }

  /** Returns the CRC of a whole block; null if it is missing though it should exist. */
  async expected(queue: ConsumeQueue, first: number): Promise<number | null> {
    const key = blockRecordKey(queue.topic, queue.queueId, first)
    const pending = this.#pending.get(key.toString('latin1'))
    if (pending !== undefined) return pending
    const after = Buffer.concat([key, Buffer.alloc(1)])
    for await (const block of this.#state.entries(key, after)) {
      for (const [, value] of block) return getUint32(value, 0)
    }
    return null
  }

  /** Removes the records of blocks that end at or below the unit. */
  async trim(queue: ConsumeQueue, minUnit: number): Promise<void> {
    const from = blockRecordKey(queue.topic, queue.queueId, 0)
    const to = blockRecordKey(queue.topic, queue.queueId, this.geometry.blockFirst(minUnit))
    await deleteRange(this.#state, { from, to }, { sync: false })
  }

  /** Adds the removal of all records of a deleted queue to `changes`. */
  async remove(topic: string, queueId: number, changes: KeyValueChange[]): Promise<void> {
    const from = blockRecordKey(topic, queueId, 0)
    const to = blockRecordKey(topic, queueId, 0xffff_ffff_ffff)
    for await (const block of this.#state.entries(from, to)) {
      for (const [key] of block) changes.push({ key, value: null })
    }
    const prefix = from.subarray(0, from.length - 6).toString('latin1')
    for (const key of [...this.#pending.keys()]) {
      if (!key.startsWith(prefix) || key.length !== from.length) continue
      this.#pending.delete(key)
      changes.push({ key: Buffer.from(key, 'latin1'), value: null })
    }
  }
}

/**
 * Returns the CRC of units of one block from `first` on, continuing from `before`. Units without
 * checksums are left out.
 */
export function checkedCrc(
  queue: ConsumeQueue,
  first: number,
  units: Uint8Array,
  before = 0
): number {
  const uncheckedBytes = Math.max(0, queue.checkedFrom - first) * UNIT_BYTES
  return uncheckedBytes >= units.length ? before : crc32(units.subarray(uncheckedBytes), before)
}

export function blockRecordKey(topic: string, queueId: number, first: number): Buffer {
  const name = Buffer.from(`${RecordKind.queueBlock}${topic}\0..........`)
  putInt32(name, name.length - KEY_TAIL_BYTES, queueId)
  // An imported queue can begin anywhere, but never has two blocks that are 2^48 units apart.
  putUint48(name, name.length - 6, first % 2 ** 48)
  return name
}
