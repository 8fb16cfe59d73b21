/** Downloads and verifies blocks of stored segments (R-H6), a limited number at a time. */
import { crc32 } from 'node:zlib'
import { BoundedMap, endOfTick, type Platform, pause } from '../platform/index.ts'
import type { BucketReader, StoredSegment } from '../store/parts.ts'
import type { Bucket } from './bucket.ts'
import {
  attemptAt,
  BLOCK_BYTES,
  decodeSums,
  type PartChecksums,
  partName,
  type Range,
  sumsName
} from './layout.ts'

/** Maximum number of concurrent requests. */
export const DOWNLOADS_MAX = 16
/** Maximum number of queued downloads, for consumers and for lookups each. */
const WAITING_MAX = 256
/** Corresponds to 16 GiB of the log. */
const CACHED_CHECKSUMS_MAX = 1024

export type Purpose = Parameters<BucketReader['read']>[2]

/** A block, with the part and the segment that it belongs to. */
export interface BlockLocation extends Range {
  readonly part: Range
  readonly segment: StoredSegment
}

export class Downloads {
  readonly #platform: Pick<Platform, 'blocks' | 'clock'>
  readonly #bucket: Bucket
  readonly #sums = new BoundedMap<string, Promise<PartChecksums>>(CACHED_CHECKSUMS_MAX)
  /** The two queues are served round robin, so a flood of lookups cannot starve consumers. */
  readonly #waiting: Record<Purpose, (() => void)[]> = { consume: [], lookUp: [] }
  #lastServed: Purpose = 'consume'
  #running = 0
  /** Downloads that have not joined `#waiting` yet, because of their delay. */
  readonly #delayed: Record<Purpose, number> = { consume: 0, lookUp: 0 }

  constructor(platform: Pick<Platform, 'blocks' | 'clock'>, bucket: Bucket) {
    this.#platform = platform
    this.#bucket = bucket
  }

  /** Whether too many downloads are queued to accept another. */
  isQueueFull(purpose: Purpose): boolean {
    return this.#waiting[purpose].length + this.#delayed[purpose] >= WAITING_MAX
  }

  /**
   * Downloads consecutive blocks of a part in one request, after `delayMs`. Each is held once in
   * `platform.blocks`. Tries twice: stores reject a request now and then.
   */
  async get(
    locations: readonly BlockLocation[],
    purpose: Purpose,
    delayMs: number
  ): Promise<Buffer[]> {
    if (delayMs > 0) {
      this.#delayed[purpose] += 1
      await pause(this.#platform.clock, delayMs)
      this.#delayed[purpose] -= 1
    }
    if (this.#running < DOWNLOADS_MAX) this.#running += 1
    else await new Promise<void>(resolve => this.#waiting[purpose].push(resolve))
    try {
      return await this.#downloadVerified(locations).catch(() => this.#downloadVerified(locations))
    } finally {
      const last = this.#lastServed
      this.#lastServed = last === 'consume' ? 'lookUp' : 'consume'
      const next = this.#waiting[this.#lastServed].shift() ?? this.#waiting[last].shift()
      if (next === undefined) this.#running -= 1
      else next()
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
    const name = sumsName(segment.folder, part.first, attemptAt(segment, part.first))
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
