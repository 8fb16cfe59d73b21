/**
 * The state database as one file, for a member that receives a snapshot (R-S). It contains
 * everything except what the log can rebuild, in key order, as of the checkpoint named by its meta
 * record. Integers are big-endian:
 *
 *    0  u32  magic
 *    4  u32  version      see migrations/snapshotVersions.ts
 *    8       records      u32 length of the key · u32 length of the value · key · value
 *       u32  0xffffffff   the end
 *       u64  number of records
 *
 * The snapshot's manifest contains its CRC. Queues and key index are omitted: the receiver builds
 * them from the log's segments, which it receives anyway. Only the end of each queue is included,
 * so that a queue whose messages are all trimmed continues there. Its start is used too: the
 * receiver builds the units before its log from the moved messages and the bucket.
 */

import { crc32 } from 'node:zlib'
import type { Disk, DiskFile } from '../../platform/index.ts'
import type { PendingInstall, SavedState } from '../../raft/index.ts'
import type { KeyValueChange, KeyValueStore } from '../database/keyValueStore.ts'
import { decodeQueue, encodeNumber, encodeQueue, RecordKind } from '../database/tablesCodec.ts'
import { assertKnownSnapshot, SNAPSHOT_VERSION } from '../migrations/snapshotVersions.ts'
import { decodeMeta, encodeMeta, type MetaRecord } from './metaRecord.ts'
import { FIRST_KEY, LAST_KEY } from './restore.ts'

const MAGIC = 0x4c4d5153
/** Size of the magic and the version. */
const HEADER_BYTES = 8
/** Size of the two lengths before a record. */
export const LENGTHS_BYTES = 8
const END = 0xffff_ffff
const END_BYTES = 12
const BLOCK_BYTES = 1024 * 1024
const BATCH_RECORDS = 1000
/** Above the size of any record, such as a topic's settings or a group's offsets. */
const RECORD_BYTES_MAX = 64 * 1024 * 1024

/** Record kinds that describe this node's files only. */
const NODE_LOCAL_KINDS: ReadonlySet<string> = new Set([
  RecordKind.run,
  RecordKind.queueBlock,
  RecordKind.scrub,
  RecordKind.keysSaved,
  RecordKind.unindexed,
  RecordKind.copied
])

/** Writes in large blocks and computes the CRC of all. */
class Output {
  bytes = 0
  crc = 0
  readonly #file: DiskFile
  #parts: Buffer[] = []
  #waiting = 0

  constructor(file: DiskFile) {
    this.#file = file
  }

  /** Appends a buffer, which must not change any more. */
  async add(part: Buffer): Promise<void> {
    // For an empty buffer, crc32 may return 0 instead of the value so far.
    if (part.length === 0) return
    this.#parts.push(part)
    this.#waiting += part.length
    if (this.#waiting >= BLOCK_BYTES) await this.flush()
  }

  async flush(): Promise<void> {
    const parts = this.#parts
    const length = this.#waiting
    this.#parts = []
    this.#waiting = 0
    await this.#file.write(parts, this.bytes)
    for (const part of parts) this.crc = crc32(part, this.crc)
    this.bytes += length
  }
}

/**
 * Writes the dump. Rejects if there is no checkpoint yet, or if its queues lag behind its tables.
 * `replace` returns what is written for a record.
 */
export async function dumpState(
  disk: Disk,
  state: KeyValueStore,
  path: string,
  replace: (key: Buffer, value: Buffer) => Buffer = (_, value) => value
): Promise<SavedState> {
  await disk.remove(path)
  const file = await disk.open(path, { create: true })
  try {
    const output = new Output(file)
    const head = Buffer.alloc(HEADER_BYTES)
    head.writeUInt32BE(MAGIC, 0)
    head.writeUInt32BE(SNAPSHOT_VERSION, 4)
    await output.add(head)
    let meta: MetaRecord | null = null
    let records = 0
    // One iteration sees a consistent snapshot of the database, whatever is written meanwhile.
    for await (const block of state.entries(FIRST_KEY, LAST_KEY)) {
      for (const [key, stored] of block) {
        const kind = String.fromCharCode(key[0]!)
        if (NODE_LOCAL_KINDS.has(kind)) continue
        const value = replace(key, stored)
        if (kind === RecordKind.meta) meta = decodeMeta(value)
        const lengths = Buffer.alloc(LENGTHS_BYTES)
        lengths.writeUInt32BE(key.length, 0)
        lengths.writeUInt32BE(value.length, 4)
        await output.add(lengths)
        await output.add(Buffer.from(key))
        await output.add(Buffer.from(value))
        records += 1
      }
    }
    if (meta === null) throw new Error('its state has not been written yet')
    if (meta.queuesIndex !== undefined) throw new Error('its consume queues are being rebuilt')
    const end = Buffer.alloc(END_BYTES)
    end.writeUInt32BE(END, 0)
    end.writeBigUInt64BE(BigInt(records), 4)
    await output.add(end)
    await output.flush()
    return { index: meta.appliedIndex, bytes: output.bytes, crc: output.crc }
  } finally {
    await file.close()
  }
}

/**
 * Fills an empty state database from a dump. Queues and key index are then built from the log's
 * first entry on. It can be repeated, because the meta record, which makes the others valid, is
 * written last.
 */
export async function loadState(
  disk: Disk,
  state: KeyValueStore,
  install: PendingInstall,
  bootId: string
): Promise<void> {
  const file = await disk.open(install.statePath)
  try {
    let changes: KeyValueChange[] = []
    let bytes = 0
    let meta: MetaRecord | null = null
    // The state may be older than the log's start, so it does not show whether messages were moved.
    const lacksOlder = install.firstPosition > 0
    for await (const { key, value } of recordsOf(file)) {
      const kind = String.fromCharCode(key[0]!)
      if (kind === RecordKind.meta) meta = decodeMeta(value)
      else if (kind === RecordKind.queue) changes.push(endOfQueue(key, value, lacksOlder))
      else changes.push({ key, value })
      bytes += key.length + value.length
      if (changes.length < BATCH_RECORDS && bytes < BLOCK_BYTES) continue
      await state.write(changes, { sync: false })
      changes = []
      bytes = 0
    }
    if (meta?.appliedIndex !== install.index)
      throw new Error(`${file.path} is not the state of snapshot ${install.snapshotId}`)
    const before = install.firstIndex - 1
    if (lacksOlder) changes.push(encodeNumber('unindexed', install.firstPosition))
    if (lacksOlder && meta.history) changes.push(encodeNumber('keysSaved', before))
    changes.push(
      encodeMeta({
        ...meta,
        queuesIndex: before,
        syncedIndex: before,
        indexedIndex: before,
        bootId,
        clean: false
      })
    )
    await state.write(changes, { sync: true })
  } finally {
    await file.close()
  }
}

/**
 * Returns the record of a queue that is still empty here. Its first message in the log determines
 * where it starts (machine.ts).
 */
function endOfQueue(key: Buffer, value: Buffer, lacksOlder: boolean): KeyValueChange {
  const { topic, queueId, minOffset, maxOffset, lacksFrom = minOffset } = decodeQueue(key, value)
  return encodeQueue({
    topic,
    queueId,
    minOffset: maxOffset,
    maxOffset,
    syncedOffset: maxOffset,
    maxCrc: 0,
    syncedCrc: 0,
    // The start of the block in which the queue continues is not on this node.
    checkedFrom: maxOffset,
    lacksFrom: lacksOlder ? Math.min(lacksFrom, minOffset) : -1
  })
}

type ReadableFile = Pick<DiskFile, 'path' | 'read'>

/** Yields the records of a dump. Rejects if it is incomplete, damaged or of a newer version. */
export async function* recordsOf(
  file: ReadableFile
): AsyncGenerator<{ key: Buffer; value: Buffer }> {
  const input = new Input(file)
  const head = await input.take(HEADER_BYTES)
  if (head.readUInt32BE(0) !== MAGIC) throw new Error(`${file.path} is not a snapshot state file`)
  assertKnownSnapshot(head.readUInt32BE(4))
  for (let records = 0; ; records++) {
    const first = (await input.take(4)).readUInt32BE(0)
    if (first === END) {
      const count = Number((await input.take(8)).readBigUInt64BE(0))
      if (count !== records) throw new Error(`${file.path} has ${records} records, not ${count}`)
      return
    }
    const second = (await input.take(4)).readUInt32BE(0)
    if (first === 0 || first + second > RECORD_BYTES_MAX)
      throw new Error(`${file.path}: record ${records} is damaged`)
    const key = Buffer.from(await input.take(first))
    yield { key, value: Buffer.from(await input.take(second)) }
  }
}

/** Reads sequentially in blocks. */
class Input {
  readonly #file: ReadableFile
  #window: Buffer = Buffer.alloc(0)
  #at = 0
  #position = 0

  constructor(file: ReadableFile) {
    this.#file = file
  }

  /** Returns a view that is valid until the next call. Throws if the file ends before. */
  async take(length: number): Promise<Buffer> {
    if (this.#at + length > this.#window.length) {
      const rest = this.#window.subarray(this.#at)
      const window = Buffer.allocUnsafe(Math.max(length, BLOCK_BYTES))
      rest.copy(window)
      const requested = window.length - rest.length
      const bytesRead = await this.#file.read(window, rest.length, requested, this.#position)
      this.#position += bytesRead
      this.#window = window.subarray(0, rest.length + bytesRead)
      this.#at = 0
      if (this.#window.length < length) throw new Error(`${this.#file.path} ends too early`)
    }
    this.#at += length
    return this.#window.subarray(this.#at - length, this.#at)
  }
}
