import { FairSemaphore, getOrInsert } from '../../platform/index.ts'
import type { LogReader } from '../../raft/index.ts'
import type { PageBlock } from './pageBlock.ts'
import type { SegmentRead } from './readPlan.ts'

/**
 * Number of waiting ranges in a block from which the disk reads all of it. On a cloud disk with
 * 3 000 IOPS and 125 MB/s, 1 MiB takes as long as 25 requests.
 */
const PREFETCH_RANGES_MIN = 24
/** Fraction of a read's spans in such blocks from which its other blocks are read whole too. */
const SHARED_FRACTION_MIN = 1 / 4
const PREFETCHES_MAX = 2

interface BlockDemand {
  ranges: number
  prefetch: Promise<void> | 'done' | null
}

/**
 * Merges near ranges of different readers. It counts the ranges that wait for the disk, and loads a
 * block that has many of them into the page cache with one request.
 */
export class DiskDemand {
  readonly #log: () => LogReader
  readonly #prefetches = new FairSemaphore(PREFETCHES_MAX)
  /** By the block's position. */
  readonly #blocks = new Map<number, BlockDemand>()

  constructor(log: () => LogReader) {
    this.#log = log
  }

  add(read: SegmentRead, owner: string): void {
    for (const [i, block] of read.blocks.entries()) {
      const demand = getOrInsert(this.#blocks, block.first, () => ({ ranges: 0, prefetch: null }))
      demand.ranges += read.spans[i]!.parts.length / 2
      if (demand.ranges >= PREFETCH_RANGES_MIN) this.#prefetch(block, owner)
    }
  }

  /**
   * Prefetches all blocks of an added read if others wait for many of them. It is only ahead of
   * those readers, and its single requests would use up the IOPS that their blocks need.
   */
  prefetchIfShared({ blocks }: SegmentRead, owner: string): void {
    const shared = blocks.filter(
      ({ first }) => this.#blocks.get(first)!.ranges >= PREFETCH_RANGES_MIN
    )
    if (shared.length >= blocks.length * SHARED_FRACTION_MIN)
      for (const block of blocks) this.#prefetch(block, owner)
  }

  #prefetch({ first, end }: PageBlock, owner: string): void {
    const demand = this.#blocks.get(first)!
    demand.prefetch ??= this.#prefetches.run(owner, async () => {
      await this.#log().prefetch(first, end - first)
      demand.prefetch = 'done'
    })
  }

  remove({ spans, blocks }: SegmentRead): void {
    for (const [i, { first }] of blocks.entries()) {
      const demand = this.#blocks.get(first)!
      demand.ranges -= spans[i]!.parts.length / 2
      if (demand.ranges === 0) this.#blocks.delete(first)
    }
  }

  /** Returns a prefetch that the read should wait for; null if there is none. */
  pendingPrefetch({ blocks }: SegmentRead): Promise<void> | null {
    for (let i = this.#blocks.size > 0 ? blocks.length - 1 : -1; i >= 0; i--) {
      const prefetch = this.#blocks.get(blocks[i]!.first)?.prefetch
      if (prefetch instanceof Promise) return prefetch
    }
    return null
  }

  isPrefetched({ blocks }: SegmentRead): boolean {
    return blocks.every(({ first }) => this.#blocks.get(first)?.prefetch === 'done')
  }
}
