/**
 * Consume queues on disk: `consumequeue/<topic>/<queueId>/<first byte, 20 digits>`, as in RocketMQ,
 * each of `fileBytes`. Reads use cached blocks of 1024 units, because a group that is catching up
 * reads adjacent units. A block is valid if its checksum matches (queueChecks.ts). Otherwise it is
 * rebuilt from the log (derivedRepair.ts) and read again.
 */

import { dirname, join } from 'node:path'
import {
  BoundedMap,
  bufferLimit,
  type Disk,
  forEachConcurrently,
  type Platform,
  QUEUE_FILES_SHARE
} from '../../platform/index.ts'
import { type ConsumeQueue, UNIT_BYTES, type UnitSpan } from './consumeQueue.ts'
import { FileCache } from './fileCache.ts'
import { type BlockGeometry, checkedCrc, type QueueChecksums } from './queueChecks.ts'

/** Memory of a full block in the cache. Each queue that is catching up needs one. */
const CACHED_BLOCK_BYTES = 1024 * UNIT_BYTES + 384
/**
 * A checkpoint of 2000 queues takes 348 ms of CPU, or 536 ms if each file has to be opened again.
 */
const OPEN_FILES_MAX = 16_384
/**
 * The file system combines several syncs into one commit. More would starve the log's own writes of
 * threads.
 */
const SYNCS_AT_ONCE = 3

/** Units of the queue are unreadable or damaged, and are being rebuilt. The caller should retry. */
export class QueueDamagedError extends Error {
  override readonly name = 'QueueDamagedError'
  readonly queue: ConsumeQueue
  /** First unit of the block. */
  readonly first: number
  constructor(queue: ConsumeQueue, first: number, what: string) {
    super(
      `queue ${queue.topic}/${queue.queueId}: units from ${first} on ${what}; they are being rebuilt from the log`
    )
    this.queue = queue
    this.first = first
  }
}

/** Named after its first byte in 20 digits, like all of RocketMQ's consecutive files. */
export const QUEUE_FILE_NAME = /^\d{20}$/

export class QueueFiles {
  /** Called for each damaged block that a read finds. */
  onDamage: (queue: ConsumeQueue, first: number) => void = () => {}
  readonly checks: QueueChecksums
  readonly #disk: Disk
  readonly #directory: string
  readonly #geometry: BlockGeometry
  readonly #fileUnits: number
  readonly #files: FileCache
  /** Keyed by queue serial and block, least recently used first. */
  readonly #blocks: BoundedMap<number, Uint8Array>
  readonly #directories = new Set<string>()
  /** Written since the last `syncAll`. */
  readonly #unsynced = new Set<string>()
  /** Files whose directory entries are durable. */
  readonly #dirSynced = new Set<string>()

  constructor(
    { disk, host, memory }: Pick<Platform, 'disk' | 'host' | 'memory'>,
    directory: string,
    checks: QueueChecksums
  ) {
    this.#disk = disk
    this.#blocks = new BoundedMap(
      Math.floor(bufferLimit(memory, 'queueBlocks') / CACHED_BLOCK_BYTES)
    )
    this.#directory = directory
    this.checks = checks
    this.#geometry = checks.geometry
    this.#fileUnits = checks.geometry.fileUnits
    const filesMax = Math.floor(host.openFilesMax() * QUEUE_FILES_SHARE)
    this.#files = new FileCache(disk, Math.min(filesMax, OPEN_FILES_MAX))
  }

  /** Memory of the cached blocks, if all are full. */
  get memoryBytes(): number {
    return this.#blocks.size * CACHED_BLOCK_BYTES
  }

  /** Writes the units from `firstUnit` on. The bytes must not change before it resolves. */
  async write(queue: ConsumeQueue, firstUnit: number, bytes: Uint8Array): Promise<void> {
    let unit = firstUnit
    let at = 0
    while (at < bytes.length) {
      const fileFirst = this.#geometry.fileFirst(unit)
      const freeBytes = (fileFirst + this.#fileUnits - unit) * UNIT_BYTES
      const part = bytes.subarray(at, Math.min(bytes.length, at + freeBytes))
      const path = await this.#pathForWrite(queue, fileFirst)
      const position = (unit - fileFirst) * UNIT_BYTES
      await this.#files.use(path, true, file => file.write([asBuffer(part)], position))
      this.#unsynced.add(path)
      at += part.length
      unit += part.length / UNIT_BYTES
    }
  }

  /** Restores damaged units. Their file and its directory may be missing. */
  async rewrite(queue: ConsumeQueue, firstUnit: number, bytes: Uint8Array): Promise<void> {
    const directory = this.#queueDirectory(queue.topic, queue.queueId)
    const path = join(directory, fileName(this.#geometry.fileFirst(firstUnit)))
    if (!(await this.#disk.exists(path))) {
      await this.#files.drop(path)
      this.#directories.delete(directory)
      this.#dirSynced.delete(path)
    }
    await this.write(queue, firstUnit, bytes)
    this.evictBlock(queue, firstUnit)
  }

  /** The units [from, to) were written by an earlier process: the next `syncAll` includes them. */
  notSynced(queue: ConsumeQueue, from: number, to: number): void {
    const directory = this.#queueDirectory(queue.topic, queue.queueId)
    const first = this.#geometry.fileFirst(Math.max(from, queue.minOffset))
    for (let unit = first; unit < to; unit += this.#fileUnits) {
      this.#unsynced.add(join(directory, fileName(unit)))
    }
  }

  /**
   * Resolves when everything written so far is fdatasynced. Before each sync it awaits `throttle`,
   * with the number of those that run concurrently.
   */
  async syncAll(throttle?: (concurrency: number) => Promise<void>): Promise<void> {
    const directories = new Set<string>()
    const created: string[] = []
    const syncFile = async (path: string): Promise<void> => {
      await throttle?.(SYNCS_AT_ONCE)
      const found = await this.#syncFile(path)
      if (!found || this.#dirSynced.has(path)) {
        this.#unsynced.delete(path)
        return
      }
      created.push(path)
      const queue = dirname(path)
      const topic = dirname(queue)
      directories.add(queue).add(topic).add(dirname(topic))
    }
    await forEachConcurrently([...this.#unsynced], syncFile, SYNCS_AT_ONCE)
    const syncDirectory = async (path: string): Promise<void> => {
      await throttle?.(SYNCS_AT_ONCE)
      await this.#disk.syncDirectory(path)
    }
    await forEachConcurrently(directories, syncDirectory, SYNCS_AT_ONCE)
    // Only now: after a failure, the retry must sync their directories again.
    for (const path of created) {
      this.#unsynced.delete(path)
      this.#dirSynced.add(path)
    }
  }

  /** Returns false if an earlier process removed the file with its topic. */
  async #syncFile(path: string): Promise<boolean> {
    try {
      await this.#files.use(path, false, file => file.datasync())
      return true
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
      throw error
    }
  }

  /** Finds the unit in a cached block. Returns false if none contains it. */
  spanInCache(queue: ConsumeQueue, unit: number, into: UnitSpan): boolean {
    const first = this.#geometry.blockFirst(unit)
    const key = blockKey(queue, first)
    const block = this.#blocks.get(key)
    if (block === undefined) return false
    return fillSpan(block, first, unit, into)
  }

  /**
   * Reads the block of the unit. Returns false if it was trimmed or its queue removed. Rejects with
   * QueueDamagedError.
   */
  async loadSpan(
    queue: ConsumeQueue,
    unit: number,
    into: UnitSpan,
    isCached = true
  ): Promise<boolean> {
    if (unit >= queue.flushedOffset) return false
    const first = this.#geometry.blockFirst(unit)
    const whole = await this.readBlock(queue, first)
    if (queue.removed || unit < queue.minOffset) return false
    if (whole === null) throw this.damaged(queue, unit, 'are damaged or missing')
    if (isCached) this.#blocks.set(blockKey(queue, first), whole)
    return fillSpan(whole, first, unit, into)
  }

  /**
   * Returns the units of a block that were flushed when the read began; what follows may be half
   * written, or left from a deleted queue. Returns null if they do not match their checksum.
   */
  async readBlock(queue: ConsumeQueue, first: number): Promise<Uint8Array | null> {
    const { checkedFrom } = queue
    const bytes = await this.#checkedBlock(queue, first)
    // Older units may have been prepended to the queue meanwhile.
    return queue.checkedFrom === checkedFrom ? bytes : await this.readBlock(queue, first)
  }

  async #checkedBlock(queue: ConsumeQueue, first: number): Promise<Uint8Array | null> {
    const flushed = queue.flushedOffset
    const growingCrc = queue.flushedCrc
    const units = Math.min(this.#geometry.blockEnd(first), flushed) - first
    const isWhole = first + units === this.#geometry.blockEnd(first)
    const bytes = await this.rawBlock(queue, first, units)
    if (bytes === null) return null
    if (first + units <= queue.checkedFrom) return bytes
    const expected = isWhole ? await this.checks.expected(queue, first) : growingCrc
    return expected !== null && checkedCrc(queue, first, bytes) === expected ? bytes : null
  }

  /** Schedules the unit's block to be rebuilt. Returns the error for the reader. */
  damaged(queue: ConsumeQueue, unit: number, what: string): QueueDamagedError {
    const first = this.#geometry.blockFirst(unit)
    this.onDamage(queue, first)
    return new QueueDamagedError(queue, first, what)
  }

  /** Reads a block without verification. Returns null if the file is too short or unreadable. */
  async rawBlock(queue: ConsumeQueue, first: number, units: number): Promise<Buffer | null> {
    const fileFirst = this.#geometry.fileFirst(first)
    const bytes = Buffer.allocUnsafeSlow(units * UNIT_BYTES)
    const read = await this.#read(queue, fileFirst, bytes, (first - fileFirst) * UNIT_BYTES)
    return read === bytes.length ? bytes : null
  }

  /** Drops the block from the cache, because it changed in the file or is not valid. */
  evictBlock(queue: ConsumeQueue, first: number): void {
    this.#blocks.delete(blockKey(queue, first))
  }

  /** Deletes files that are entirely below the unit. */
  async trim(queue: ConsumeQueue, minUnit: number): Promise<void> {
    const directory = this.#queueDirectory(queue.topic, queue.queueId)
    for (const info of await this.#disk.list(directory)) {
      if (!QUEUE_FILE_NAME.test(info.name)) continue
      const endUnit = Number(info.name) / UNIT_BYTES + this.#fileUnits
      if (endUnit > minUnit) continue
      const path = join(directory, info.name)
      await this.#files.drop(path)
      this.#unsynced.delete(path)
      this.#dirSynced.delete(path)
      await this.#disk.remove(path)
    }
    await this.checks.trim(queue, minUnit)
  }

  /** Deletes all files of a removed queue. */
  async remove(topic: string, queueId: number): Promise<void> {
    const directory = this.#queueDirectory(topic, queueId)
    for (const info of await this.#disk.list(directory)) {
      const path = join(directory, info.name)
      await this.#files.drop(path)
      this.#unsynced.delete(path)
      this.#dirSynced.delete(path)
    }
    this.#directories.delete(directory)
    await this.#disk.remove(directory)
  }

  /** Removes the directory of a topic whose queues were deleted. */
  async removeTopicDirectory(topic: string): Promise<void> {
    const directory = join(this.#directory, topic)
    const left = await this.#disk.list(directory)
    if (left.length === 0) await this.#disk.remove(directory)
  }

  close(): Promise<void> {
    return this.#files.closeAll()
  }

  async #read(
    queue: ConsumeQueue,
    fileFirst: number,
    target: Buffer,
    position: number
  ): Promise<number> {
    const path = join(this.#queueDirectory(queue.topic, queue.queueId), fileName(fileFirst))
    try {
      return await this.#files.use(path, false, file =>
        file.read(target, 0, target.length, position)
      )
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'ENOENT' || code === 'EIO') return 0
      throw error
    }
  }

  async #pathForWrite(queue: ConsumeQueue, fileFirst: number): Promise<string> {
    const directory = this.#queueDirectory(queue.topic, queue.queueId)
    if (!this.#directories.has(directory)) {
      await this.#disk.makeDirectory(directory)
      this.#directories.add(directory)
    }
    return join(directory, fileName(fileFirst))
  }

  #queueDirectory(topic: string, queueId: number): string {
    return join(this.#directory, topic, String(queueId))
  }
}

function fileName(firstUnit: number): string {
  return String(firstUnit * UNIT_BYTES).padStart(20, '0')
}

function blockKey(queue: ConsumeQueue, firstUnit: number): number {
  // Serials are below 2^20, and a queue has fewer than 2^33 units, so the key is exact and unique.
  return queue.serial * 8_589_934_592 + (firstUnit % 8_589_934_592)
}

/** The block may end before the unit, if it was read before the unit was written. */
function fillSpan(block: Uint8Array, blockFirst: number, unit: number, into: UnitSpan): boolean {
  const blockEnd = blockFirst + block.length / UNIT_BYTES
  if (unit >= blockEnd) return false
  into.bytes = block
  into.at = (unit - blockFirst) * UNIT_BYTES
  into.units = blockEnd - unit
  return true
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
