/**
 * Reads stored segments. It has its own cache, so readers of tiered storage evict nothing from the
 * log's cache. Segments in log order are read in verified blocks of 1 MiB (R-H6), and sequential
 * access triggers read-ahead. Sorted ones are left to `SortedReader`.
 */
import {
  type Blocks,
  bufferLimit,
  type Clock,
  endOfTick,
  type Platform,
  settlesWithin
} from '../platform/index.ts'
import {
  decodeEntry,
  ENTRY_HEADER_BYTES,
  type Entry,
  entrySize,
  isEntryValid,
  isHeaderValid
} from '../raft/index.ts'
import type { BucketReader, StoredSegment, TieredView } from '../store/parts.ts'
import type { Bucket } from './bucket.ts'
import { CacheBudget } from './cacheBudget.ts'
import type { DownloadLimiter } from './downloadLimiter.ts'
import {
  type BlockLocation,
  DOWNLOADS_MAX,
  Downloads,
  type Purpose,
  RUN_BYTES,
  THRASHING_MS
} from './downloads.ts'
import { BLOCK_BYTES, PART_BYTES, type Range, sliceAt } from './layout.ts'
import { SortedReader } from './sorted/sortedReader.ts'

/** Read timeout, below the clients' request timeout of 3 s, ms. The download continues. */
const READ_TIMEOUT_MS = 2_500
/** Number of read-ahead requests per consumer. */
const AHEAD_RUNS = 2
/** No entry, and so no message, is larger. */
const READ_BYTES_MAX = 16 * 1024 * 1024

interface Block {
  readonly bytes: Buffer
  /** Whether the block was prefetched. */
  readonly isPrefetched: boolean
  wasUsed: boolean
}

export class TieredReader implements BucketReader {
  readonly #clock: Clock
  readonly #blocks: Blocks
  readonly #tiered: TieredView
  readonly #downloads: Downloads
  readonly #limiter: DownloadLimiter
  readonly #budget: CacheBudget
  readonly #scanBytes: number
  readonly #sorted: SortedReader
  /** Keyed by first position. The cache holds one reference to each block. */
  readonly #cache = new Map<number, Block>()
  readonly #loading = new Map<number, Promise<Buffer>>()
  #thrashedMs = Number.NEGATIVE_INFINITY

  constructor(
    platform: Pick<Platform, 'blocks' | 'clock' | 'memory'>,
    tiered: TieredView,
    bucket: Bucket,
    limiter: DownloadLimiter,
    cacheBytes: number
  ) {
    this.#clock = platform.clock
    this.#blocks = platform.blocks
    this.#tiered = tiered
    this.#downloads = new Downloads(
      platform,
      bucket,
      bufferLimit(platform.memory, 'tieredDownloads')
    )
    this.#scanBytes = bufferLimit(platform.memory, 'tieredScan')
    this.#limiter = limiter
    this.#budget = new CacheBudget(cacheBytes)
    const shared = { clock: this.#clock, downloads: this.#downloads, budget: this.#budget }
    this.#sorted = new SortedReader({ ...shared, tiered, bucket, limiter })
  }

  /** Memory of the cache and of downloads. */
  get memoryBytes(): number {
    return this.#budget.usedBytes + this.#downloads.memoryBytes
  }

  get isFailing(): boolean {
    return this.#downloads.isFailing
  }

  get problem(): string | null {
    return this.#downloads.problem
  }

  peek(position: number, length: number, hold = false): Buffer | null {
    if (this.#isSorted(position, length)) return this.#sorted.peek(position, length)
    const locations = this.#locationsOf(position, length)
    const blocks = locations.map(location => this.#cached(location))
    if (locations.length === 0 || blocks.includes(null)) return null
    return this.#lend(blocks as Buffer[], position - locations[0]!.first, length, hold)
  }

  async read(position: number, length: number, purpose: Purpose, hold = false): Promise<Buffer> {
    if (this.#isSorted(position, length))
      return await this.#withTimeout(this.#sorted.read(position, length, purpose))
    const locations = this.#locationsOf(position, length)
    if (locations.length === 0)
      throw new Error(`tiered storage has no ${length} bytes at ${position}`)
    // One block may leave the cache while another is awaited.
    const held = locations.map(async location => {
      const block = this.#cached(location) ?? (await this.#block(location, purpose))
      this.#blocks.hold(block)
      return block
    })
    this.#readAhead(locations.at(-1)!)
    const blocks = await this.#withTimeout(Promise.all(held))
    const bytes = this.#lend(blocks, position - locations[0]!.first, length, hold)
    for (const block of blocks) this.#blocks.release(block)
    return bytes
  }

  prefetch(positions: readonly number[], purpose: Purpose): void {
    for (const position of positions.slice(0, DOWNLOADS_MAX / 2))
      this.#prefetch(position, 1, purpose)
    const sorted = positions.filter(position => this.#isSorted(position, 1))
    // The read that needs a message reports its failure.
    this.#sorted.prefetch(sorted, purpose).catch(() => {})
  }

  async *entries(from: number, until: number): AsyncGenerator<readonly Entry[]> {
    for (let position = this.#tiered.storedFrom(from); position < until; ) {
      const segment = this.#tiered.segmentAt(position)!
      yield* this.#entriesOf(segment, position, until)
      position = this.#tiered.storedFrom(this.#tiered.endOf(segment))
    }
  }

  async *#entriesOf(segment: StoredSegment, from: number, until: number): AsyncGenerator<Entry[]> {
    const whole = this.#rangeOf(segment)
    const part = sliceAt(whole, from, PART_BYTES)
    // The segment's bytes end with a blank record, which is shorter than a header.
    const end = Math.min(until, whole.first + segment.bytes - ENTRY_HEADER_BYTES + 1)
    let position = (await this.#downloads.sumsOf(segment, part)).entryPosition
    let rest: Buffer = Buffer.alloc(0)
    let ahead: Buffer = Buffer.alloc(0)
    while (position < end) {
      const next = position + rest.length
      if (next >= whole.end)
        throw new Error(`the entry at ${position} in tiered storage is truncated`)
      if (ahead.length === 0) ahead = await this.#readUncached(next, until)
      rest = Buffer.concat([rest, ahead.subarray(0, RUN_BYTES)])
      ahead = ahead.length > RUN_BYTES ? ahead.subarray(RUN_BYTES) : Buffer.alloc(0)
      let entries: Entry[] = []
      let takenBytes = 0
      while (position < end && rest.length >= ENTRY_HEADER_BYTES) {
        if (isHeaderValid(rest) && entrySize(rest) > rest.length) break
        const entry = rest.subarray(0, entrySize(rest))
        if (!isEntryValid(entry) || decodeEntry(entry).position !== position)
          throw new Error(`tiered storage has no entry at ${position}`)
        rest = rest.subarray(entry.length)
        position += entry.length
        if (position > from) entries.push(decodeEntry(entry))
        takenBytes += entry.length
        if (takenBytes < BLOCK_BYTES / 4) continue
        // The caller inspects each message, and this member must keep serving clients.
        if (entries.length > 0) yield entries
        await endOfTick(this.#clock)
        entries = []
        takenBytes = 0
      }
      if (entries.length > 0) yield entries
    }
  }

  /** Resolves to the next bytes of a scan that ends with the entry at `until`. */
  async #readUncached(first: number, until: number): Promise<Buffer> {
    if (this.#isSorted(first, 1)) {
      // Each range of a window may need all its blocks, so the scan takes as much as fits.
      const end = Math.min(Math.max(first, until) + RUN_BYTES, first + this.#scanBytes)
      return await this.#sorted.objects.readLog({ first, end })
    }
    const part = this.#locationAt(first)?.part
    if (part === undefined) throw new Error(`tiered storage has no byte ${first}`)
    const locations = this.#locationsOf(first, sliceAt(part, first, RUN_BYTES).end - first)
    const blocks = await this.#downloads.get(locations, 'consume')
    const bytes = Buffer.concat(blocks).subarray(first - locations[0]!.first)
    for (const block of blocks) this.#blocks.release(block)
    return bytes
  }

  /** Returns whether one sorted segment has all these bytes. */
  #isSorted(position: number, length: number): boolean {
    const segment = this.#tiered.segmentAt(position)
    if (segment?.layout !== 'sorted' || length > READ_BYTES_MAX) return false
    return position + length <= this.#tiered.endOf(segment)
  }

  #rangeOf(segment: StoredSegment): Range {
    return { first: segment.firstPosition, end: this.#tiered.endOf(segment) }
  }

  /** Returns the block with the position; undefined if the bucket has none in log order. */
  #locationAt(position: number): BlockLocation | undefined {
    const segment = this.#tiered.segmentAt(position)
    if (segment === undefined || segment.layout === 'sorted') return undefined
    const whole = this.#rangeOf(segment)
    const { first, end } = sliceAt(whole, position, BLOCK_BYTES)
    return { first, end, segment, part: sliceAt(whole, position, PART_BYTES) }
  }

  /** Returns the blocks with these bytes; none unless one stored segment has them all. */
  #locationsOf(position: number, length: number): BlockLocation[] {
    const first = this.#locationAt(position)
    const end = position + length
    if (first === undefined || length > READ_BYTES_MAX || end > this.#tiered.endOf(first.segment))
      return []
    const locations = [first]
    while (locations.at(-1)!.end < end) locations.push(this.#locationAt(locations.at(-1)!.end)!)
    return locations
  }

  /** Returns `length` bytes of consecutive blocks, from `at` in the first one on. */
  #lend(blocks: readonly Buffer[], at: number, length: number, hold: boolean): Buffer {
    const first = blocks[0]!
    if (blocks.length > 1) return Buffer.concat([first.subarray(at), ...blocks.slice(1)], length)
    if (hold) this.#blocks.hold(first)
    else this.#blocks.keep(first)
    return first.subarray(at, at + length)
  }

  #cached(location: BlockLocation): Buffer | null {
    const block = this.#cache.get(location.first)
    if (block === undefined) return null
    if (!block.wasUsed) this.#readAhead(location)
    block.wasUsed = true
    return block.bytes
  }

  #readAhead({ first, end }: BlockLocation): void {
    const before = this.#locationAt(first - 1)
    if (before === undefined || this.#cache.get(before.first)?.wasUsed !== true) return
    const isThrashing = this.#clock.monotonicMs() - this.#thrashedMs < THRASHING_MS
    // While producers are active, a large download and the pulls that it unblocks would be one long
    // burst.
    const runBytes = isThrashing || this.#limiter.isSlow ? BLOCK_BYTES : RUN_BYTES
    for (let position = end; position < end + AHEAD_RUNS * runBytes; ) {
      const location = this.#locationAt(position)
      if (location === undefined) return
      const run = sliceAt(location.part, position, runBytes)
      this.#prefetch(position, run.end - position, 'consume')
      position = run.end
    }
  }

  /** Starts one request for the missing part of this range, if there is download capacity. */
  #prefetch(position: number, length: number, purpose: Purpose): void {
    if (!this.#downloads.hasCapacity) return
    const locations = this.#locationsOf(position, length)
    const isMissing = ({ first }: BlockLocation): boolean =>
      !this.#cache.has(first) && !this.#loading.has(first)
    const from = locations.findIndex(isMissing)
    if (from === -1) return
    const until = locations.findIndex((location, i) => i > from && !isMissing(location))
    this.#load(locations.slice(from, until === -1 ? undefined : until), purpose, true)
  }

  /**
   * Resolves to a block that is not in the cache. It is valid until the end of the event loop tick.
   */
  #block(location: BlockLocation, purpose: Purpose): Promise<Buffer> {
    if (!this.#loading.has(location.first)) {
      this.#downloads.throwIfQueueFull(purpose)
      this.#load([location], purpose, false)
    }
    return this.#loading.get(location.first)!
  }

  /** Starts to download consecutive blocks of a part into the cache. */
  #load(locations: readonly BlockLocation[], purpose: Purpose, isPrefetched: boolean): void {
    const bytes = locations.at(-1)!.end - locations[0]!.first
    const delayMs = purpose === 'consume' ? this.#limiter.delayMs(bytes, AHEAD_RUNS) : 0
    const blocks = this.#downloads.get(locations, purpose, delayMs)
    for (const [i, { first }] of locations.entries()) {
      const loading = blocks
        .then(all => this.#addToCache(first, { bytes: all[i]!, isPrefetched, wasUsed: false }))
        .finally(() => this.#loading.delete(first))
      // There may be no waiter.
      loading.catch(() => {})
      this.#loading.set(first, loading)
    }
  }

  #addToCache(first: number, added: Block): Buffer {
    this.#cache.set(first, added)
    this.#budget.add(added.bytes.length, () => {
      this.#cache.delete(first)
      if (added.isPrefetched && !added.wasUsed) this.#thrashedMs = this.#clock.monotonicMs()
      // Waiting reads take their references first.
      this.#clock.atTickEnd(() => this.#blocks.release(added.bytes))
    })
    return added.bytes
  }

  async #withTimeout<T>(work: Promise<T>): Promise<T> {
    if (await settlesWithin(this.#clock, READ_TIMEOUT_MS, work)) return work
    const error = new Error(`the bucket has not responded for ${READ_TIMEOUT_MS} ms`)
    throw this.#downloads.failed(error)
  }
}
