import {
  APPEND_BLOCK_BYTES,
  appendBlockEnd,
  type Disk,
  type DiskFile,
  partitionPoint
} from '../../platform/index.ts'
import { fileName, joinPath } from './names.ts'
import type { SegmentInfo } from './types.ts'

export const SPARE_NAME = 'spare'
export const SPARE_UNFINISHED_NAME = 'spare.unfinished'
/** A trimmed segment that becomes the next spare. */
export const RECYCLED_NAME = 'spare.kept'
/** Descriptors kept open for unused segments. */
const OPEN_FILES_MAX = 64
const ZEROS = Buffer.alloc(2 * APPEND_BLOCK_BYTES)

/**
 * One file of the log. After the log's end it contains nothing, zeros, or the remains of a trimmed
 * segment: entries whose positions no longer exist, so they are never mistaken for new ones.
 * Directly after the end there is zero padding. Anything else found there is the remainder
 * of a write.
 */
export class Segment {
  readonly firstPosition: number
  readonly path: string
  /** 0 if no entry is known to begin in it. */
  firstIndex = 0
  lastTimeMs = 0
  /** Bytes from its start that were ever written, including zeros. */
  preparedBytes = 0
  /** Zeros are being written from this byte on; entries that reach it must wait. */
  zeroingFrom: number | null = null
  zeroing: Promise<void> | null = null
  /** Whether it was written since its last fdatasync began. */
  dirty = false
  file: Promise<DiskFile> | null = null
  users = 0
  /** Trimmed or truncated away. It must not be opened again, because that would recreate it. */
  retired = false
  /** Called when the last user has released it. */
  onIdle: (() => void) | null = null

  constructor(firstPosition: number, path: string) {
    this.firstPosition = firstPosition
    this.path = path
  }
}

/** The consecutive segments of the log. */
export class Segments {
  readonly list: Segment[] = []
  readonly segmentBytes: number
  readonly disk: Disk
  readonly directory: string
  /** Called when the spare was put to use. */
  onSpareTaken: () => void = () => {}
  /** Whether appends stay in the page cache, which costs CPU time. */
  cachesAppends = false
  #open = 0

  constructor(disk: Disk, directory: string, segmentBytes: number) {
    this.disk = disk
    this.directory = directory
    this.segmentBytes = segmentBytes
  }

  pathOf(firstPosition: number): string {
    return joinPath(this.directory, fileName(firstPosition))
  }

  /** Returns the segment that holds `position`, or null. */
  at(position: number): Segment | null {
    const first = this.list[0]
    if (first === undefined || position < first.firstPosition) return null
    return this.list[Math.floor((position - first.firstPosition) / this.segmentBytes)] ?? null
  }

  last(): Segment {
    return this.list.at(-1) as Segment
  }

  /**
   * Returns the last segment that begins with this index or an earlier one; the first segment if
   * none does.
   */
  ofIndex(index: number): Segment {
    const later = partitionPoint(this.list.length - 1, at => {
      const { firstIndex } = this.list[at + 1]!
      return firstIndex !== 0 && firstIndex <= index
    })
    return this.list[later]!
  }

  next(segment: Segment): Segment | null {
    return this.at(segment.firstPosition + this.segmentBytes)
  }

  /** Returns the open file. Call `release` afterwards, so that unused ones can be closed. */
  async acquire(segment: Segment): Promise<DiskFile> {
    if (segment.retired) throw new Error(`${segment.path} is no longer part of the log`)
    segment.users += 1
    if (segment.file === null) {
      this.#open += 1
      segment.file = this.disk.open(segment.path, { create: true })
    }
    try {
      return await segment.file
    } catch (error) {
      if (segment.file !== null) this.#open -= 1
      segment.file = null
      this.release(segment)
      throw error
    }
  }

  release(segment: Segment): void {
    segment.users -= 1
    if (segment.users === 0) segment.onIdle?.()
    if (this.#open > OPEN_FILES_MAX) this.#closeIdle()
  }

  /** Runs `work` with the segment's file, which stays open until it has ended. */
  async using<T>(segment: Segment, work: (file: DiskFile) => Promise<T>): Promise<T> {
    const file = await this.acquire(segment)
    try {
      return await work(file)
    } finally {
      this.release(segment)
    }
  }

  #closeIdle(): void {
    for (const segment of this.list) {
      if (this.#open <= OPEN_FILES_MAX) return
      if (segment.users === 0 && !segment.dirty && segment !== this.last()) {
        this.closeFile(segment).catch(() => {}) // It was only read since its last fdatasync.
      }
    }
  }

  async closeFile(segment: Segment): Promise<void> {
    while (segment.users > 0) {
      await new Promise<void>(resolve => {
        segment.onIdle = resolve
      })
    }
    const file = segment.file
    if (file === null) return
    segment.file = null
    this.#open -= 1
    await (await file).close()
  }

  /**
   * Appends the next segment: the spare, or an empty file. It is durable in the directory when this
   * resolves.
   */
  async grow(): Promise<Segment> {
    const previous = this.list.at(-1)
    const firstPosition = previous === undefined ? 0 : previous.firstPosition + this.segmentBytes
    const segment = new Segment(firstPosition, this.pathOf(firstPosition))
    const spare = joinPath(this.directory, SPARE_NAME)
    if (await this.disk.exists(spare)) {
      await this.disk.rename(spare, segment.path)
      this.onSpareTaken()
    }
    const file = await this.acquire(segment)
    try {
      await this.disk.syncDirectory(this.directory)
      segment.preparedBytes = await file.size()
    } finally {
      this.release(segment)
    }
    this.list.push(segment)
    return segment
  }

  /** Appends segments until one holds `position`. */
  async growTo(position: number): Promise<void> {
    while (this.last().firstPosition + this.segmentBytes <= position) await this.grow()
  }

  infos(endPosition: number): SegmentInfo[] {
    return this.list.map((segment, i) => {
      const sealed = i < this.list.length - 1
      const used = Math.max(endPosition - segment.firstPosition, 0)
      return {
        firstPosition: segment.firstPosition,
        bytes: sealed ? this.segmentBytes : Math.min(used, this.segmentBytes),
        firstIndex: segment.firstIndex,
        lastTimeMs: segment.lastTimeMs,
        sealed
      }
    })
  }

  async read(segment: Segment, target: Buffer, length: number, inSegment: number): Promise<number> {
    const file = await this.acquire(segment)
    try {
      return await file.read(target, 0, length, inSegment)
    } finally {
      this.release(segment)
    }
  }

  /**
   * Returns the zeros to write after the end of the log: the rest of its block, and one more block
   * in case that one is lost.
   */
  zeroPadding(inSegment: number): Buffer {
    const to = Math.min(appendBlockEnd(inSegment) + APPEND_BLOCK_BYTES, this.segmentBytes)
    return ZEROS.subarray(0, to - inSegment)
  }

  /**
   * Appends durably, where nothing or zeros follow in the last block. Such an append may fill a
   * whole block with zeros, which must not reach beyond the segment.
   */
  append(
    file: DiskFile,
    buffers: readonly Buffer[],
    inSegment: number,
    isCached = this.cachesAppends
  ): Promise<void> {
    const fits = this.segmentBytes % APPEND_BLOCK_BYTES === 0
    return fits
      ? file.appendDurably(buffers, inSegment, isCached)
      : file.writeDurably(buffers, inSegment)
  }

  /** Deletes the last segment once its file is no longer in use. */
  async retireLast(): Promise<void> {
    const segment = this.last()
    if (segment.zeroing !== null) await segment.zeroing
    segment.retired = true
    await this.closeFile(segment)
    await this.disk.remove(segment.path)
    this.list.pop()
  }

  /** Removes the segments below `position` from the log and passes their files to `dispose`. */
  async dropBelow(position: number, dispose: (path: string) => Promise<void>): Promise<void> {
    const dropped: Segment[] = []
    while (this.list[0]!.firstPosition < position) {
      const segment = this.list.shift() as Segment
      segment.retired = true
      dropped.push(segment)
    }
    for (const segment of dropped) {
      await this.closeFile(segment)
      await dispose(segment.path)
    }
    await this.disk.syncDirectory(this.directory)
  }

  async closeAll(): Promise<void> {
    for (const segment of this.list) await this.closeFile(segment)
  }
}
