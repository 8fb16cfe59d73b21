/**
 * Reads lists of ranges from the local log, verified by the page index. A read first tries the page
 * cache, and only then queues for the disk. Owners take turns in both queues.
 */
import { type Blocks, FairSemaphore, type Span, type SpanResult } from '../../platform/index.ts'
import type { LogReader } from '../../raft/index.ts'
import { DiskDemand } from './diskDemand.ts'
import type { PageBlock } from './pageBlock.ts'
import type { PageIndex } from './pageIndex.ts'
import { ReadPlan, type SegmentRead } from './readPlan.ts'

/** Reads in progress. They keep the threads busy; more would only delay the next owner's turn. */
const CACHE_READS_MAX = 8
const DISK_READS_MAX = 2
/** Results of these sizes go into pooled memory, rounded up to a power of two. */
const POOLED_BYTES_MIN = 8 * 1024
const POOLED_BYTES_MAX = 256 * 1024

/** Ranges of the log, each inside one entry. */
export interface LogRanges {
  readonly positions: readonly number[]
  readonly lengths: readonly number[]
}

type Allocate = (bytes: number) => Buffer

export class PageReader {
  readonly #index: PageIndex
  readonly #log: () => LogReader
  readonly #blocks: Blocks
  readonly #cacheReads = new FairSemaphore(CACHE_READS_MAX)
  readonly #diskReads = new FairSemaphore(DISK_READS_MAX)
  readonly #demand: DiskDemand

  constructor(index: PageIndex, log: () => LogReader, blocks: Blocks) {
    this.#index = index
    this.#log = log
    this.#blocks = blocks
    this.#demand = new DiskDemand(log)
  }

  /**
   * Resolves to the bytes of the ranges from index `from` on, concatenated. They end before the
   * first range that is in the log's tail cache, or not in the page index. Resolves to null if
   * that leaves none, or if a page cannot be verified: the caller must then read the entry.
   * `owner` takes turns with others. `hold`: as for `LogReader`.
   */
  async read(ranges: LogRanges, from: number, owner: string, hold = false): Promise<Buffer | null> {
    let reads = null as SegmentRead[] | null
    const allocate: Allocate = bytes =>
      hold && reads!.length === 1 ? this.#takePooled(bytes) : Buffer.allocUnsafe(bytes)
    try {
      // The plans of hundreds of waiting pulls would cost more garbage collection than reading.
      let result = await this.#cacheReads.run<SpanResult | null>(owner, () => {
        reads = this.#plan(ranges, from, this.#cachedBlock)
        return reads?.length === 1 ? this.#submit(reads[0]!, true, allocate) : null
      })
      reads ??= await this.#loadPlan(ranges, from)
      const results: Buffer[] = []
      for (const read of reads) {
        result ??= await this.#cacheReads.run(owner, () => this.#submit(read, true, allocate))
        if (result === 'uncached') result = await this.#readFromDisk(read, owner, allocate)
        if (!Buffer.isBuffer(result)) {
          this.#index.invalidate(read.segment + result.position)
          return null
        }
        results.push(result)
        result = null
      }
      return results.length > 1 ? Buffer.concat(results) : (results[0] ?? null)
    } catch {
      // The segment was trimmed, or the log closed. The read of the entry reports that.
      return null
    }
  }

  readonly #cachedBlock = (position: number): PageBlock | null | undefined =>
    this.#index.peek(position)

  /** Returns null if a block is not loaded. */
  #plan(
    { positions, lengths }: LogRanges,
    from: number,
    blockAt: (position: number) => PageBlock | null | undefined
  ): SegmentRead[] | null {
    const plan = new ReadPlan(this.#index.geometry)
    const { cachedPosition } = this.#log()
    let last: PageBlock | null | undefined
    for (let i = from; i < positions.length && positions[i]! < cachedPosition; i++) {
      const position = positions[i]!
      const end = position + lengths[i]!
      if (!last || position < last.first || position >= last.end) last = blockAt(position)
      if (last && position < end && end <= last.end) {
        plan.add(last, position, end)
        continue
      }
      const blocks: PageBlock[] = []
      for (let at = position; at < end || blocks.length === 0; at = last.end) {
        last = blockAt(at)
        if (last === undefined) return null
        if (last === null || at >= Math.min(end, last.end)) return plan.reads
        blocks.push(last)
      }
      for (const block of blocks)
        plan.add(block, Math.max(position, block.first), Math.min(end, block.end))
    }
    return plan.reads
  }

  async #loadPlan(ranges: LogRanges, from: number): Promise<SegmentRead[]> {
    const { geometry } = this.#index
    // Not from the index's cache, which other readers may turn over meanwhile.
    const blocks = new Map<number, PageBlock | null>()
    for (let i = from; i < ranges.positions.length; i++) {
      const end = ranges.positions[i]! + ranges.lengths[i]!
      for (let at = geometry.blockFirst(ranges.positions[i]!); at < end; at = geometry.blockEnd(at))
        blocks.set(at, null)
    }
    await Promise.all(
      [...blocks.keys()].map(async at => blocks.set(at, await this.#index.load(at)))
    )
    return this.#plan(ranges, from, position => blocks.get(geometry.blockFirst(position)) ?? null)!
  }

  /** Returns `uncached` during a prefetch, which a read of single pages would split up. */
  #submit(
    read: SegmentRead,
    isCacheOnly: boolean,
    allocate: Allocate
  ): Promise<SpanResult> | 'uncached' {
    if (this.#demand.pendingPrefetch(read) !== null) return 'uncached'
    const { segment, spans, bytes } = read
    return this.#log().readSpans(segment, { spans, bytes, isCacheOnly, allocate })
  }

  async #readFromDisk(
    read: SegmentRead,
    owner: string,
    allocate: Allocate
  ): Promise<Buffer | Span> {
    const demand = this.#demand
    let result: SpanResult = 'uncached'
    demand.add(read, owner)
    try {
      while (result === 'uncached') {
        demand.prefetchIfShared(read, owner)
        while (demand.pendingPrefetch(read) !== null) await demand.pendingPrefetch(read)
        if (demand.isPrefetched(read))
          result = await this.#cacheReads.run(owner, () => this.#submit(read, true, allocate))
        if (result === 'uncached')
          result = await this.#diskReads.run(owner, () => {
            demand.prefetchIfShared(read, owner)
            return this.#submit(read, false, allocate)
          })
      }
      return result
    } finally {
      demand.remove(read)
    }
  }

  #takePooled(bytes: number): Buffer {
    if (bytes < POOLED_BYTES_MIN || bytes > POOLED_BYTES_MAX) return Buffer.allocUnsafe(bytes)
    return this.#blocks.take(1 << (32 - Math.clz32(bytes - 1))).subarray(0, bytes)
  }
}
