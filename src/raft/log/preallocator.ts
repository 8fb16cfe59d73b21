import {
  APPEND_BLOCK_BYTES,
  appendBlockEnd,
  type Clock,
  type DiskFile,
  type Logger
} from '../../platform/index.ts'
import { joinPath } from './names.ts'
import { Remover } from './remover.ts'
import {
  RECYCLED_NAME,
  type Segment,
  type Segments,
  SPARE_NAME,
  SPARE_UNFINISHED_NAME
} from './segments.ts'
import { isShortage } from './shortage.ts'
import type { PrepareOptions } from './types.ts'

const CHUNK_BYTES = 1024 * 1024
const PAUSE_AFTER_SHORTAGE_MS = 5000
/** The log is busy if it grows faster than this fraction of `bytesPerSecond`. */
const BUSY_FRACTION = 1 / 16
const BUSY_PAUSE_MS = 250
/** Fraction of `bytesPerSecond`, and size of the writes, for zeros that are not needed soon. */
const TOP_UP_FRACTION = 1 / 64
const TOP_UP_BYTES = 256 * 1024
/** With `warm`, a log that grows faster than this fraction is preallocated just in time. */
const WARM_GROWTH_FRACTION = 1 / 128
/**
 * Fraction of the free space that preallocation or the spare may use. On a small disk, messages
 * take priority.
 */
const FREE_FRACTION = 1 / 16
const SPACE_PERIOD_MS = 5000
/** Safety factor on the estimated need. */
const WARM_SAFETY_FACTOR = 1.2
/** Bytes of zeros written per byte that the log grows by, at most. */
const WARM_FILL_RATIO_MAX = 4

interface SpareInProgress {
  readonly path: string
  readonly file: DiskFile
  readonly bytes: number
  done: number
}

/**
 * Writes zeros ahead of the log and into one spare segment, in chunks and at a limited rate,
 * because fdatasync is cheaper in written blocks than in new ones (R-D10, R-D11). A trimmed segment
 * becomes the next spare as it is, so a log that is trimmed as it grows needs no zeros.
 *
 * Normally zeros are written ahead only while the log grows slowly, because they cost the disk as
 * much as the log does. Measured through the page cache, each write synced: 64 KiB per write 81-141
 * MB/s when appending, 25-62 MB/s with zeros written ahead meanwhile; 2 KiB per write 0.20-0.26 ms
 * when appending, 0.15 ms into zeros. The spare is only slowed down.
 *
 * With `warm`, zeros are written under load too, at the price of two whole segments of space, and
 * only as fast as needed: at full speed they kept the disk busy for ten seconds of thirty, and
 * sends at half load had a p99 of 32 ms. With SYNC_FLUSH, zeros are written like the log; with
 * ASYNC_FLUSH they stay in the page cache unless `warm`.
 */
export class Preallocator {
  readonly #options: PrepareOptions
  readonly #segments: Segments
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #remover: Remover
  readonly #endPosition: () => number
  readonly #isSync: boolean
  readonly #zeros: Buffer
  /** With `warm`, up to the end of the segment. */
  readonly #aheadBytes: number
  /** Limit for zeros ahead, and for the spare, by the current free space; whole blocks. */
  #bytesMax = Number.POSITIVE_INFINITY
  #spaceDueMs = 0
  #spareReady = false
  /** The spare is a trimmed segment. One is enough, unless the log must always be `warm`. */
  #spareIsTrimmed = false
  #seenEnd: number
  #seenMs: number
  /** Growth of the log in the last second or so, bytes per second. */
  #growth = 0
  #spare: SpareInProgress | null = null
  /** A trimmed segment kept as the next spare; 'renamed' while it is being moved. */
  #recycled: 'there' | 'renamed' | null = null
  #running: Promise<void> | null = null
  #stopped = false
  #wake: (() => void) | null = null

  constructor(
    options: PrepareOptions,
    segments: Segments,
    clock: Clock,
    logger: Logger,
    endPosition: () => number,
    isSync: boolean
  ) {
    this.#options = options
    this.#segments = segments
    this.#clock = clock
    this.#logger = logger
    this.#remover = new Remover(segments.disk, clock, logger)
    this.#endPosition = endPosition
    this.#isSync = isSync
    this.#seenEnd = endPosition()
    this.#seenMs = clock.monotonicMs()
    segments.onSpareTaken = () => {
      this.#spareReady = false
      this.#spareIsTrimmed = false
    }
    this.#aheadBytes = options.warm ? Number.POSITIVE_INFINITY : options.aheadBytes
    // Whole blocks, because an append writes no less.
    this.#zeros = Buffer.alloc(Math.min(CHUNK_BYTES, appendBlockEnd(options.aheadBytes)))
  }

  /** Must be called whenever the log has grown; cheap. */
  wake(): void {
    if (this.#running !== null || this.#stopped || this.#options.aheadBytes <= 0) return
    if (this.#bytesMax === 0 && this.#clock.monotonicMs() < this.#spaceDueMs) return
    if (!this.#needsZeros() && (this.#spareReady || !this.#options.spare)) return
    this.#running = this.#run()
      .catch(error => this.#failed(error as Error))
      .finally(() => {
        this.#running = null
      })
  }

  /** Takes over the file of a trimmed segment: recycles it as the next spare, or deletes it. */
  async recycleOrDelete(path: string): Promise<void> {
    await this.#checkSpace()
    if (this.#shouldRecycle() && this.#segments.segmentBytes <= this.#bytesMax)
      await this.#recycle(path)
    else this.#remover.remove(path)
  }

  /** Whether files of trimmed segments still take space. */
  get isFreeing(): boolean {
    return this.#remover.isBusy
  }

  /** Adapts the limits to the free space, except with `warm`. */
  async #checkSpace(): Promise<void> {
    const nowMs = this.#clock.monotonicMs()
    if (this.#options.warm || nowMs < this.#spaceDueMs) return
    this.#spaceDueMs = nowMs + SPACE_PERIOD_MS
    const { disk, directory } = this.#segments
    const space = await disk.space(directory).catch(() => null)
    // Some file systems do not report their size.
    if (space === null || space.totalBytes === 0) return
    const blocks = Math.floor((space.freeBytes * FREE_FRACTION) / APPEND_BLOCK_BYTES)
    this.#bytesMax = blocks * APPEND_BLOCK_BYTES
  }

  #shouldRecycle(): boolean {
    const { spare, aheadBytes, warm } = this.#options
    if (!spare || aheadBytes <= 0 || this.#stopped || this.#recycled !== null) return false
    return warm || !this.#spareIsTrimmed
  }

  async #recycle(path: string): Promise<void> {
    const { disk, directory } = this.#segments
    this.#recycled = 'renamed'
    try {
      const file = await disk.open(path)
      try {
        await file.writeDurably([this.#segments.zeroPadding(0)], 0)
      } finally {
        await file.close()
      }
      await disk.rename(path, joinPath(directory, RECYCLED_NAME))
    } catch (error) {
      // Failing the trim would keep this file and the later ones, perhaps on a full disk.
      this.#logFailure(error as Error)
      this.#recycled = null
      this.#remover.remove(path)
      return
    }
    this.#recycled = 'there'
    this.wake()
  }

  async #useRecycled(): Promise<void> {
    const { disk, directory } = this.#segments
    this.#recycled = 'renamed'
    try {
      await disk.rename(joinPath(directory, RECYCLED_NAME), joinPath(directory, SPARE_NAME))
      this.#spareReady = true
      this.#spareIsTrimmed = true
    } finally {
      this.#recycled = null
    }
    await disk.syncDirectory(directory)
  }

  /**
   * Returns, for the last segment, the end of the log, the end of the preallocated zeros, and the
   * distance between them.
   */
  #ahead(): { last: Segment; end: number; from: number; preallocated: number } {
    const last = this.#segments.last()
    const end = Math.min(this.#endPosition() - last.firstPosition, this.#segments.segmentBytes)
    // Whole blocks, because an append may write zeros to the end of its block meanwhile.
    const from = appendBlockEnd(Math.max(last.preparedBytes, end))
    return { last, end, from, preallocated: from - end }
  }

  async #run(): Promise<void> {
    await this.#checkSpace()
    if (this.#options.spare && !this.#spareReady && this.#spare === null) {
      const path = joinPath(this.#segments.directory, SPARE_NAME)
      this.#spareReady = await this.#segments.disk.exists(path)
    }
    while (!this.#stopped) {
      const busy = this.#isBusy() && !this.#options.warm
      const written = (await this.#zeroSpare()) || (busy ? 0 : await this.#zeroAhead())
      if (written === 0 && !(busy && this.#needsZeros())) return
      const delayMs = (written / this.#rate()) * 1000
      await this.#pause(busy ? Math.max(delayMs / BUSY_FRACTION, BUSY_PAUSE_MS) : delayMs)
    }
  }

  /** Returns the preallocation rate in bytes per second. */
  #rate(): number {
    const { warm, bytesPerSecond } = this.#options
    // Topping up at full speed would delay the log's own writes for a quarter of a second.
    if (this.#isToppingUp())
      return Math.min(bytesPerSecond, Math.max(bytesPerSecond * TOP_UP_FRACTION, 2 * this.#growth))
    const isGrowing = this.#growth > bytesPerSecond * WARM_GROWTH_FRACTION
    return warm && isGrowing
      ? Math.min(bytesPerSecond, this.#growth * this.#zeroFillRatio())
      : bytesPerSecond
  }

  /**
   * Returns the bytes of zeros to write per byte of the log, so that all are written by the time
   * its last segment is full. A steady rate interferes least.
   */
  #zeroFillRatio(): number {
    const { segmentBytes } = this.#segments
    const { end, from } = this.#ahead()
    const ofSpare = this.#spareReady ? 0 : segmentBytes - (this.#spare?.done ?? 0)
    const missing = Math.max(segmentBytes - from, 0) + ofSpare
    const lead = (WARM_SAFETY_FACTOR * missing) / Math.max(segmentBytes - end, 1)
    return Math.min(Math.max(lead, WARM_SAFETY_FACTOR), WARM_FILL_RATIO_MAX)
  }

  /** Whether the log has grown fast since the last call. */
  #isBusy(): boolean {
    const end = this.#endPosition()
    const nowMs = this.#clock.monotonicMs()
    const grownBytes = end - this.#seenEnd
    const seconds = Math.max((nowMs - this.#seenMs) / 1000, 0.01)
    this.#seenEnd = end
    this.#seenMs = nowMs
    this.#growth += (grownBytes / seconds - this.#growth) * Math.min(1, seconds)
    return grownBytes > this.#options.bytesPerSecond * BUSY_FRACTION * seconds
  }

  /** Whether the spare exists, and the log has enough zeros ahead for a while. */
  #isToppingUp(): boolean {
    return this.#spareReady && this.#ahead().preallocated * 4 > this.#aheadBytes
  }

  #needsZeros(): boolean {
    const { last, preallocated } = this.#ahead()
    const isPrepared = last.preparedBytes >= this.#segments.segmentBytes
    return preallocated * 2 < Math.min(this.#aheadBytes, this.#bytesMax) && !isPrepared
  }

  /**
   * Writes zeros after the log's end, in its last segment. Returns their number; 0 if there are
   * enough.
   */
  async #zeroAhead(): Promise<number> {
    const { last, from, preallocated } = this.#ahead()
    const { segmentBytes } = this.#segments
    const needed = Math.min(
      Math.min(this.#aheadBytes, this.#bytesMax) - preallocated,
      segmentBytes - from
    )
    const chunkBytes = this.#isToppingUp() ? TOP_UP_BYTES : CHUNK_BYTES
    const length = Math.min(needed, chunkBytes, this.#zeros.length)
    // The log grows during each pause, so the last bytes would never be reached.
    const isNearlyDone = preallocated + TOP_UP_BYTES > this.#aheadBytes && !this.#needsZeros()
    if (length <= 0 || (this.#isToppingUp() && isNearlyDone)) return 0
    last.zeroingFrom = from
    last.zeroing = this.#zero(last, from, length)
    try {
      await last.zeroing
    } finally {
      last.zeroingFrom = null
      last.zeroing = null
    }
    return length
  }

  async #zero(segment: Segment, from: number, length: number): Promise<void> {
    const file = await this.#segments.acquire(segment)
    try {
      await this.#writeZeros(file, from, length, this.#segments.cachesAppends)
      segment.preparedBytes = Math.max(segment.preparedBytes, from + length)
    } finally {
      this.#segments.release(segment)
    }
  }

  #writeZeros(file: DiskFile, at: number, length: number, isCached: boolean): Promise<void> {
    const zeros = [this.#zeros.subarray(0, length)]
    if (this.#isSync) return this.#segments.append(file, zeros, at, isCached)
    return this.#options.warm ? file.writeDurably(zeros, at) : file.write(zeros, at)
  }

  /** Writes zeros into the next spare. Returns their number; 0 if it is complete. */
  async #zeroSpare(): Promise<number> {
    if (!this.#options.spare || this.#spareReady || this.#bytesMax === 0) return 0
    if (this.#spare === null && this.#recycled === 'there') {
      await this.#useRecycled()
      return 0
    }
    const { disk, directory } = this.#segments
    this.#spare ??= await this.#beginSpare()
    const spare = this.#spare
    const length = Math.min(this.#zeros.length, spare.bytes - spare.done)
    if (length > 0) {
      await this.#writeZeros(spare.file, spare.done, length, false)
      spare.done += length
    }
    if (spare.done < spare.bytes) return length
    await spare.file.datasync()
    await spare.file.close()
    this.#spare = null
    await disk.rename(spare.path, joinPath(directory, SPARE_NAME))
    this.#spareReady = true
    this.#spareIsTrimmed = false
    await disk.syncDirectory(directory)
    return Math.max(length, 1)
  }

  async #beginSpare(): Promise<SpareInProgress> {
    const { disk, directory, segmentBytes } = this.#segments
    const path = joinPath(directory, SPARE_UNFINISHED_NAME)
    const file = await disk.open(path, { create: true })
    return { path, file, bytes: Math.min(this.#aheadBytes, this.#bytesMax, segmentBytes), done: 0 }
  }

  #pause(ms: number): Promise<void> {
    if (this.#stopped) return Promise.resolve()
    return new Promise(resolve => {
      const timer = this.#clock.after(ms, () => this.#wake?.())
      this.#wake = () => {
        timer.cancel()
        this.#wake = null
        resolve()
      }
    })
  }

  /**
   * A failure costs only speed and the reserve. If the disk is broken, the log's own writes will
   * show it: the zeros cannot take their error (see `DiskFile.writeDurably`).
   */
  async #failed(error: Error): Promise<void> {
    this.#logFailure(error)
    const path = await this.#abandonSpare().catch(() => null)
    if (path !== null) await this.#segments.disk.remove(path).catch(() => {})
    if (isShortage(error)) await this.#pause(PAUSE_AFTER_SHORTAGE_MS)
    else this.#stopped = true
  }

  #logFailure(error: Error): void {
    this.#logger.warn('LMQ1033: Could not preallocate log space', { error: error.message })
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.#wake?.()
    await Promise.all([this.#running, this.#remover.stop()])
    await this.#abandonSpare()
  }

  /** Closes the unfinished spare and resolves to its path. */
  async #abandonSpare(): Promise<string | null> {
    const spare = this.#spare
    if (spare === null) return null
    this.#spare = null
    await spare.file.close()
    return spare.path
  }
}
