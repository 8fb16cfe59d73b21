/**
 * The page index on disk: `pages/<position of the segment, 20 digits>` has the segment's blocks in
 * order. Blocks are not synced, because one that is lost or torn is built again.
 */
import { join } from 'node:path'
import { type Disk, type DiskFile, getOrInsert, Mutex } from '../../platform/index.ts'
import type { LogReader } from '../../raft/index.ts'
import { FileCache } from '../queues/fileCache.ts'
import { BLOCK_BYTES, PageBlock, type PageGeometry } from './pageBlock.ts'

const OPEN_FILES_MAX = 32

export class PageFiles {
  readonly #disk: Disk
  readonly #directory: string
  readonly #geometry: PageGeometry
  readonly #log: () => LogReader
  readonly #files: FileCache
  /** Orders writes and deletions. */
  readonly #mutex = new Mutex()
  /** By segment: resolves when its file exists, and has only blocks of this log. */
  readonly #prepared = new Map<number, Promise<void>>()
  #isClosed = false

  constructor(disk: Disk, storeDirectory: string, geometry: PageGeometry, log: () => LogReader) {
    this.#disk = disk
    this.#directory = join(storeDirectory, 'pages')
    this.#geometry = geometry
    this.#log = log
    this.#files = new FileCache(disk, OPEN_FILES_MAX)
  }

  /** Resolves to null if the block is missing, damaged or unreadable. */
  read(first: number): Promise<PageBlock | null> {
    return this.#use(first, file => this.#readFrom(file, first)).catch(() => null)
  }

  /** Rejects with the disk's error. */
  async write({ first, bytes }: PageBlock): Promise<void> {
    await this.#mutex.run(() => this.#use(first, file => file.write([bytes], this.#offset(first))))
  }

  /** Returns the positions of the segments whose files have their full length. */
  async completeSegments(): Promise<Set<number>> {
    const { segmentBytes, encodedBytes } = this.#geometry
    const fileBytes = Math.ceil(segmentBytes / BLOCK_BYTES) * encodedBytes
    const files = await this.#disk.list(this.#directory)
    return new Set(files.filter(({ bytes }) => bytes === fileBytes).map(({ name }) => Number(name)))
  }

  /** Deletes the files of segments before the log's start. */
  trim(): Promise<void> {
    return this.#mutex.run(async () => {
      for (const { name } of await this.#disk.list(this.#directory)) {
        if (Number(name) + this.#geometry.segmentBytes > this.#log().startPosition) continue
        this.#prepared.delete(Number(name))
        await this.#files.drop(join(this.#directory, name))
        await this.#disk.remove(join(this.#directory, name))
      }
    })
  }

  /** Completes pending writes. Later ones are ignored. */
  close(): Promise<void> {
    return this.#mutex.run(async () => {
      this.#isClosed = true
      await Promise.allSettled(this.#prepared.values())
      await this.#files.closeAll()
    })
  }

  /** Lends the block's file to `work`. Resolves to null after a trim of it, or after `close`. */
  async #use<T>(first: number, work: (file: DiskFile) => Promise<T>): Promise<T | null> {
    const isGone = (): boolean => this.#isClosed || first < this.#log().startPosition
    if (isGone()) return null
    const segment = this.#geometry.segmentFirst(first)
    const path = join(this.#directory, String(segment).padStart(20, '0'))
    try {
      await getOrInsert(this.#prepared, segment, () => this.#prepare(segment, path))
      return isGone() ? null : await this.#files.use(path, false, work)
    } catch (error) {
      this.#prepared.delete(segment)
      throw error
    }
  }

  /**
   * Truncates the file after the last block that describes this log. A restore, a snapshot or a
   * power loss may have replaced entries, also under a version that does not know these files.
   */
  async #prepare(segment: number, path: string): Promise<void> {
    const { encodedBytes } = this.#geometry
    await this.#disk.makeDirectory(this.#directory)
    await this.#files.use(path, true, async file => {
      const size = await file.size()
      let count = Math.floor(size / encodedBytes)
      while (count > 0 && !(await this.#isOfLog(file, segment + (count - 1) * BLOCK_BYTES))) count--
      if (count * encodedBytes === size) return
      await file.truncate(count * encodedBytes)
      await file.datasync()
    })
  }

  async #isOfLog(file: DiskFile, first: number): Promise<boolean> {
    const block = await this.#readFrom(file, first)
    const log = this.#log()
    if (block === null || this.#geometry.blockEnd(first) > log.committedPosition) return false
    return block.headerCrc === (await log.headerCrcAt(block.lastIndex))
  }

  async #readFrom(file: DiskFile, first: number): Promise<PageBlock | null> {
    const bytes = Buffer.alloc(this.#geometry.encodedBytes)
    await file.read(bytes, 0, bytes.length, this.#offset(first))
    return PageBlock.decode(bytes, first)
  }

  #offset(first: number): number {
    const blocksBefore = (first - this.#geometry.segmentFirst(first)) / BLOCK_BYTES
    return blocksBefore * this.#geometry.encodedBytes
  }
}
