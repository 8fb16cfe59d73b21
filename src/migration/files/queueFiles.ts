import { join } from 'node:path'
import { type Disk, type DiskFile, partitionPointIn } from '../../platform/index.ts'
import { getInt32, getInt64 } from '../../protocol/index.ts'
import { QUEUE_FILE_NAME, UNIT_BYTES } from '../../store/parts.ts'
import type { SourceLog } from './sourceLog.ts'

/** Size limit of one read, unless its first message is larger. */
const READ_BYTES_MAX = 1024 * 1024
/** Size in the units with which RocketMQ fills the beginning of a queue's first file. */
const FILLER_SIZE = 0x7fff_ffff

/** The first message of a queue. `position` is in RocketMQ's log. */
export interface QueueStart {
  readonly offset: number
  readonly position: number
}

/** Reads the messages of a stopped RocketMQ broker through its consume queues. */
export class QueueFiles {
  readonly #disk: Disk
  readonly #root: string
  readonly #log: SourceLog
  /** Files of the log by path. */
  readonly #open = new Map<string, Promise<DiskFile>>()

  constructor(disk: Disk, root: string, log: SourceLog) {
    this.#disk = disk
    this.#root = root
    this.#log = log
  }

  /** Returns the first message before `end` that is still in the log; null if there is none. */
  async start(topic: string, queueId: number, end: number): Promise<QueueStart | null> {
    let start: QueueStart | null = null
    await partitionPointIn(0, end, async offset => {
      const unit = await this.#units(topic, queueId, offset, 1)
      const isInLog =
        unit.length > 0 &&
        getInt32(unit, 8) !== FILLER_SIZE &&
        getInt64(unit, 0) >= this.#log.firstPosition
      if (isInLog) start = { offset, position: getInt64(unit, 0) }
      return !isInLog
    })
    return start
  }

  async read(topic: string, queueId: number, offset: number, count: number): Promise<Buffer> {
    const units = await this.#units(topic, queueId, offset, count)
    const reads: Promise<Buffer | null>[] = []
    for (let at = 0, bytes = 0; at < units.length && bytes < READ_BYTES_MAX; at += UNIT_BYTES) {
      const size = getInt32(units, at + 8)
      reads.push(this.#message(getInt64(units, at), size))
      bytes += size
    }
    const messages = await Promise.all(reads)
    const missing = messages.indexOf(null)
    return Buffer.concat((missing < 0 ? messages : messages.slice(0, missing)) as Buffer[])
  }

  async close(): Promise<void> {
    for (const file of this.#open.values()) await (await file).close()
  }

  async #message(position: number, size: number): Promise<Buffer | null> {
    const found = this.#log.fileAt(position)
    if (found === null || size <= 0 || size > found.bytes) return null
    if (!this.#open.has(found.path)) this.#open.set(found.path, this.#disk.open(found.path))
    const file = await this.#open.get(found.path)!
    const bytes = Buffer.allocUnsafe(size)
    const count = await file.read(bytes, 0, size, position - found.firstPosition)
    return count === size && getInt32(bytes, 0) === size ? bytes : null
  }

  /** Returns up to `count` units. A file is named after the byte of its first unit. */
  async #units(topic: string, queueId: number, offset: number, count: number): Promise<Buffer> {
    const directory = join(this.#root, 'consumequeue', topic, String(queueId))
    const start = offset * UNIT_BYTES
    const found = (await this.#disk.list(directory)).find(
      ({ name, bytes }) =>
        QUEUE_FILE_NAME.test(name) && start >= Number(name) && start < Number(name) + bytes
    )
    if (found === undefined) return Buffer.alloc(0)
    const file = await this.#disk.open(join(directory, found.name))
    try {
      const units = Buffer.allocUnsafe(count * UNIT_BYTES)
      return units.subarray(0, await file.read(units, 0, units.length, start - Number(found.name)))
    } finally {
      await file.close()
    }
  }
}
