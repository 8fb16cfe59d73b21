/**
 * Records of light message queues in the state database. Integers are big-endian:
 *
 *   U name             i64 min · i64 max · i64 memory from · u32 stored, s · u48 number
 *                      · u32 units · (u48 position · u32 size · i32 tags) …
 *                      · (u16 length, group · i64 offset · u32 clients · (u16 length, id) …) …
 *   Y name 00 u48 no   a block of units before those: u32 first unit · units as above.
 *                      Not read at the start.
 *
 * A size also has the higher bits of its position.
 */

import {
  compareText,
  getInt32,
  getInt64,
  getUint32,
  getUint48,
  putInt32,
  putInt64,
  putUint48
} from '../../../protocol/index.ts'
import { getPosition, getSizeAfter, putPositionAndSize } from '../../database/packedPosition.ts'
import { UNIT_BYTES } from '../../queues/consumeQueue.ts'
import type { LightClient, LightQueue, LightReader } from './lightQueue.ts'
import { NO_UNIT, type UnitPool } from './unitPool.ts'

export const LIGHT_RECORD = 'U'
export const LIGHT_BLOCK_RECORD = 'Y'

/** Units of a block. */
export const BLOCK_UNITS = 64

/** Returns the block of the unit at `offset`. */
export function blockOf(offset: number): number {
  return Math.floor(offset / BLOCK_UNITS)
}

const LIGHT_UNIT_BYTES = 14
const HEAD_BYTES = 38
const BLOCK_HEAD_BYTES = 8

export function lightKey(queue: LightQueue): Buffer {
  return queue.nameBytes(LIGHT_RECORD)
}

export function blockKey(name: string, block: number): Buffer {
  const key = Buffer.from(`${LIGHT_BLOCK_RECORD}${name}\0......`)
  putUint48(key, key.length - 6, block)
  return key
}

/** Maximum number of group and client names whose encoded bytes are cached. */
const TEXTS_MAX = 4_096

/** Encodes records into memory that it reuses. */
export class LightEncoder {
  /** Bytes of texts that many queues have. */
  readonly #texts = new Map<string, Buffer>()
  #bytes = Buffer.allocUnsafe(4_096)
  #at = 0

  /** Encodes a queue whose units before `from` are in blocks. */
  queue(queue: LightQueue, from: number, units: UnitPool): Buffer {
    this.#at = 0
    this.#reserve(HEAD_BYTES)
    putInt64(this.#bytes, 0, queue.minOffset)
    putInt64(this.#bytes, 8, queue.maxOffset)
    putInt64(this.#bytes, 16, from)
    putInt32(this.#bytes, 24, queue.storedS)
    putUint48(this.#bytes, 28, queue.number)
    putInt32(this.#bytes, 34, queue.maxOffset - from)
    this.#at = HEAD_BYTES
    let unit = queue.first
    for (let i = queue.memoryFrom; i < from; i++) unit = units.next(unit)
    this.#units(unit, queue.maxOffset - from, units)
    for (let reader = queue.readers; reader !== null; reader = reader.next) this.#reader(reader)
    return this.#copy()
  }

  /** Encodes `count` units from `unit` on, which is at `offset` in its queue. */
  block(offset: number, unit: number, count: number, units: UnitPool): Buffer {
    this.#at = 0
    this.#reserve(BLOCK_HEAD_BYTES)
    putInt64(this.#bytes, 0, offset)
    this.#at = BLOCK_HEAD_BYTES
    this.#units(unit, count, units)
    return this.#copy()
  }

  #copy(): Buffer {
    const copy = Buffer.allocUnsafe(this.#at)
    this.#bytes.copy(copy, 0, 0, this.#at)
    return copy
  }

  #units(first: number, count: number, units: UnitPool): void {
    this.#reserve(count * LIGHT_UNIT_BYTES)
    let unit = first
    for (let i = 0; i < count; i++) {
      putPositionAndSize(this.#bytes, this.#at, units.position(unit), units.size(unit))
      putInt32(this.#bytes, this.#at + 10, units.tags(unit))
      this.#at += LIGHT_UNIT_BYTES
      unit = units.next(unit)
    }
  }

  #reader({ group, offset, clients }: LightReader): void {
    this.#text(group)
    this.#reserve(12)
    putInt64(this.#bytes, this.#at, offset)
    putInt32(this.#bytes, this.#at + 8, clients.length)
    this.#at += 12
    for (const { id } of clients) this.#text(id)
  }

  #text(text: string): void {
    let bytes = this.#texts.get(text)
    if (bytes === undefined) {
      if (this.#texts.size === TEXTS_MAX) this.#texts.clear()
      bytes = Buffer.from(`..${text}`)
      bytes.writeUInt16BE(bytes.length - 2)
      this.#texts.set(text, bytes)
    }
    this.#reserve(bytes.length)
    this.#bytes.set(bytes, this.#at)
    this.#at += bytes.length
  }

  #reserve(bytes: number): void {
    if (this.#at + bytes <= this.#bytes.length) return
    const larger = Buffer.allocUnsafe(2 * (this.#at + bytes))
    this.#bytes.copy(larger, 0, 0, this.#at)
    this.#bytes = larger
  }
}

/** Returns the queue's number. */
export function lightNumberOf(value: Buffer): number {
  return getUint48(value, 28)
}

/**
 * Fills in a new queue. `clientOf` returns the client of a group, and `shared` interns a string.
 */
export function decodeLightQueue(
  queue: LightQueue,
  value: Buffer,
  clientOf: (group: string, id: string) => LightClient,
  shared: (text: string) => string
): void {
  queue.minOffset = getInt64(value, 0)
  queue.maxOffset = getInt64(value, 8)
  queue.memoryFrom = getInt64(value, 16)
  queue.storedS = getUint32(value, 24)
  let at = HEAD_BYTES
  const units = getUint32(value, 34)
  if (at + units * LIGHT_UNIT_BYTES > value.length)
    throw new RangeError(`the record of a light queue is too short for its ${units} units`)
  for (let left = units; left > 0; left--) {
    queue.appendUnit(getPosition(value, at), getSizeAfter(value, at), getInt32(value, at + 10))
    at += LIGHT_UNIT_BYTES
  }
  while (at < value.length) {
    const groupEnd = at + 2 + value.readUInt16BE(at)
    const group = shared(value.toString('utf8', at + 2, groupEnd))
    const reader = queue.addReader(group)
    reader.offset = getInt64(value, groupEnd)
    at = groupEnd + 12
    const clients: LightClient[] = []
    for (let left = getUint32(value, groupEnd + 8); left > 0; left--) {
      const end = at + 2 + value.readUInt16BE(at)
      const client = clientOf(group, value.toString('utf8', at + 2, end))
      client.queues.add(queue)
      clients.push(client)
      at = end
    }
    if (clients.length > 0) reader.clients = clients.length === 1 ? clients[0]!.singleton : clients
  }
}

/**
 * Returns the consumer offsets in a queue's record as text; null if it has none. Its units differ
 * between members, whose checkpoints divide them among record, journal and blocks.
 */
export function consumerOffsetsOf(value: Buffer): string | null {
  const offsets: string[] = []
  for (let at = HEAD_BYTES + getUint32(value, 34) * LIGHT_UNIT_BYTES; at < value.length; ) {
    const groupEnd = at + 2 + value.readUInt16BE(at)
    const offset = getInt64(value, groupEnd)
    if (offset >= 0) offsets.push(`${value.toString('utf8', at + 2, groupEnd)} ${offset}`)
    at = groupEnd + 12
    for (let left = getUint32(value, groupEnd + 8); left > 0; left--)
      at += 2 + value.readUInt16BE(at)
  }
  return offsets.sort(compareText).join() || null
}

/** Returns the block's units in the form of consume queues, and the offset of the first. */
export function decodeBlock(value: Buffer): { first: number; bytes: Uint8Array } {
  const count = (value.length - BLOCK_HEAD_BYTES) / LIGHT_UNIT_BYTES
  const bytes = new Uint8Array(count * UNIT_BYTES)
  for (let i = 0; i < count; i++) {
    const at = BLOCK_HEAD_BYTES + i * LIGHT_UNIT_BYTES
    putUnit(bytes, i, getPosition(value, at), getSizeAfter(value, at), getInt32(value, at + 10))
  }
  return { first: getInt64(value, 0), bytes }
}

/** Returns up to `max` units from `unit` on in the form of consume queues. */
export function unitsFrom(unit: number, max: number, units: UnitPool): Uint8Array {
  // Most queues have few units, and V8 allocates a short array much faster.
  let count = 0
  for (let each = unit; each !== NO_UNIT && count < max; each = units.next(each)) count++
  const bytes = new Uint8Array(count * UNIT_BYTES)
  for (let each = unit, i = 0; i < count; each = units.next(each))
    putUnit(bytes, i++, units.position(each), units.size(each), units.tags(each))
  return bytes
}

function putUnit(bytes: Uint8Array, i: number, position: number, size: number, tags: number): void {
  putInt64(bytes, i * UNIT_BYTES, position)
  putInt32(bytes, i * UNIT_BYTES + 8, size)
  putInt64(bytes, i * UNIT_BYTES + 12, tags)
}
