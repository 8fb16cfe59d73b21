/** Downloads and verifies blocks of stored segments (R-H6), a limited number at a time. */
import { crc32 } from 'node:zlib'
import {
  BoundedMap,
  endOfTick,
  FairSemaphore,
  type Platform,
  pause,
  reasonOf
} from '../platform/index.ts'
import type { BucketReader, StoredSegment } from '../store/parts.ts'
import type { Bucket } from './bucket.ts'
import {
  attemptAt,
  BLOCK_BYTES,
  decodeSums,
  type PartChecksums,
  partName,
  partsFolder,
  type Range,
  sumsName
} from './layout.ts'

/** Maximum number of concurrent requests. */
export const DOWNLOADS_MAX = 16
/** Maximum size of one request, unless a message is larger. A part is a multiple of it. */
export const RUN_BYTES = 4 * BLOCK_BYTES
/** How long requests stay small after the cache evicted unused read-ahead blocks, ms. */
export const THRASHING_MS = 10_000
const FAILING_MS = 10_000
const PROBLEM_MS = 60_000
/** Maximum number of queued downloads. In sorted segments, each message queue needs its own. */
const WAITING_MAX = { consume: 256, consumeSorted: 8192, lookUp: 256 }
/** Corresponds to 16 GiB of the log. */
const CACHED_CHECKSUMS_MAX = 1024

export type Purpose = Parameters<BucketReader['read']>[2]
export type DownloadQueue = Purpose | 'consumeSorted'

/** A block, with the part and the segment that it belongs to. */
export interface BlockLocation extends Range {
  readonly part: Range
  readonly segment: StoredSegment
}

export class Downloads {
  readonly #platform: Pick<Platform, 'blocks' | 'clock'>
  readonly #bucket: Bucket
  readonly #sums = new BoundedMap<string, Promise<PartChecksums>>(CACHED_CHECKSUMS_MAX)
  /** The queues are served round robin, so a flood in one cannot starve the others. */
  readonly #requests = new FairSemaphore(DOWNLOADS_MAX)
  readonly #memory: FairSemaphore
  readonly #waiting: Record<DownloadQueue, number> = { consume: 0, consumeSorted: 0, lookUp: 0 }
  /** Downloads that have not joined `#waiting` yet, because of their delay. */
  readonly #delayed: Record<DownloadQueue, number> = { consume: 0, consumeSorted: 0, lookUp: 0 }
  #failure = { reason: '', atMs: Number.NEGATIVE_INFINITY }

  constructor(platform: Pick<Platform, 'blocks' | 'clock'>, bucket: Bucket, bytesMax: number) {
    this.#memory = new FairSemaphore(bytesMax)
    this.#platform = platform
    this.#bucket = bucket
  }

  /** Memory of the blocks that are being downloaded. */
  get memoryBytes(): number {
    return this.#memory.permits - this.#memory.available
  }

  get isFailing(): boolean {
    return this.#platform.clock.monotonicMs() - this.#failure.atMs < FAILING_MS
  }

  get problem(): string | null {
    const { reason, atMs } = this.#failure
    return this.#platform.clock.monotonicMs() - atMs < PROBLEM_MS ? reason : null
  }

  /** Whether there is capacity for a download that nobody waits for. */
  get hasCapacity(): boolean {
    if (this.#memory.available <= RUN_BYTES) return false
    const { consume, consumeSorted } = this.#delayed
    return this.#requests.available - consume - consumeSorted > DOWNLOADS_MAX / 2 && !this.isFailing
  }

  /** Records the failure of a read, and returns it. */
  failed(error: unknown): unknown {
    this.#failure = { reason: reasonOf(error), atMs: this.#platform.clock.monotonicMs() }
    return error
  }

  /** @throws Error if the queue is full. */
  throwIfQueueFull(queue: DownloadQueue): void {
    if (this.#waiting[queue] + this.#delayed[queue] >= WAITING_MAX[queue])
      throw new Error('too many reads wait for the bucket')
  }

  /**
   * Downloads consecutive blocks of a part in log order with one request. Each is held once in
   * `platform.blocks`.
   */
  get(locations: readonly BlockLocation[], purpose: Purpose, delayMs = 0): Promise<Buffer[]> {
    const bytes = locations.at(-1)!.end - locations[0]!.first
    return this.run(purpose, delayMs, () => this.#downloadVerified(locations), bytes)
  }

  /** Queues a download after `delayMs`. Tries twice: stores reject a request now and then. */
  async run<T>(
    queue: DownloadQueue,
    delayMs: number,
    download: () => Promise<T>,
    bytes = 0
  ): Promise<T> {
    if (delayMs > 0) {
      this.#delayed[queue] += 1
      await pause(this.#platform.clock, delayMs)
      this.#delayed[queue] -= 1
    }
    this.#waiting[queue] += 1
    try {
      return await this.#requests.run(queue, () => {
        this.#waiting[queue] -= 1
        return this.#memory.run(queue, () => download().catch(download), bytes)
      })
    } catch (error) {
      throw this.failed(error)
    }
  }

  /**
   * After a failure, leaves the buffers to the garbage collector: a request may still write to
   * them.
   */
  async #downloadVerified(locations: readonly BlockLocation[]): Promise<Buffer[]> {
    const { blocks, clock } = this.#platform
    const { segment, part, first } = locations[0]!
    const name = partName(segment.folder, part, attemptAt(segment, part.first))
    // Odd sizes would stay in the pool unused.
    const buffers = locations.map(({ first, end }) =>
      end - first === BLOCK_BYTES ? blocks.take(BLOCK_BYTES) : Buffer.allocUnsafeSlow(end - first)
    )
    const [{ crcs }, bytes] = await Promise.all([
      this.sumsOf(segment, part),
      this.#bucket.readInto(name, first - part.first, buffers)
    ])
    if (bytes !== locations.at(-1)!.end - first)
      throw new Error(`${name} is damaged: it has another size`)
    for (const [i, location] of locations.entries()) {
      if (i > 0) await endOfTick(clock)
      const at = location.first - part.first
      if (crc32(buffers[i]!) !== crcs[at / BLOCK_BYTES])
        throw new Error(`${name} is damaged in the MiB from byte ${at} on`)
    }
    return buffers
  }

  sumsOf(segment: StoredSegment, part: Range): Promise<PartChecksums> {
    const name = sumsName(partsFolder(segment), part.first, attemptAt(segment, part.first))
    const known = this.#sums.get(name)
    if (known !== undefined) return known
    const sums = this.#bucket.read(name).then(bytes => {
      const decoded = decodeSums(name, bytes)
      if (decoded === null) throw new Error(`${name} is damaged`)
      return decoded
    })
    sums.catch(() => this.#sums.delete(name))
    this.#sums.set(name, sums)
    return sums
  }
}
