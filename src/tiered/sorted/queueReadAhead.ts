/** Downloads the next blocks of the queues that are being consumed from sorted windows. */
import { BoundedMap } from '../../platform/index.ts'
import { type Directory, isSameTopic, type QueueSlice } from '../../store/parts.ts'
import { RUN_BYTES, THRASHING_MS } from '../downloads.ts'
import { BLOCK_BYTES } from '../layout.ts'
import { PendingDownloads } from './pendingDownloads.ts'
import { numbers, type SortedHost, type SortedObjects } from './sortedObjects.ts'

/** Size of a queue's first request. Later ones grow with what was consumed. */
export const FIRST_RUN_BYTES = 256 * 1024
/** A consumer's request covers a pull of so many messages, however many queues share the cache. */
export const PULL_MESSAGES = 32
/** How long a queue counts as being consumed, ms. */
const ACTIVE_MS = 30_000
const QUEUES_MAX = 16_384
/** The cache holds so many requests of each queue, so that none is evicted before its use. */
const CACHED_RUNS = 4
/** While the cache thrashes, a queue's share is divided among so many consumer groups. */
const THRASHING_GROUPS = 8
/** Queues of a topic share their requests while they are at most so many windows apart. */
const NEAR_WINDOWS = 4

interface Progress {
  readonly position: number
  readonly bytes: number
  /** Monotonic time, ms. */
  readonly atMs: number
}

export class QueueReadAhead {
  readonly pending: PendingDownloads
  readonly #host: SortedHost
  readonly #objects: SortedObjects
  /** By the key of the queue. */
  readonly #queues = new BoundedMap<number, Progress>(QUEUES_MAX)

  constructor(host: SortedHost, objects: SortedObjects) {
    this.#host = host
    this.#objects = objects
    this.pending = new PendingDownloads(host.clock)
  }

  /** Returns the largest request that the cache allows each of at least so many queues, bytes. */
  shareBytes(queues: number): number {
    const nowMs = this.#host.clock.monotonicMs()
    this.#queues.evictWhile(({ atMs }) => nowMs - atMs > ACTIVE_MS)
    return this.#host.budget.limitBytes / CACHED_RUNS / Math.max(queues, this.#queues.size)
  }

  /** Records that a consumer reads the slice, and requests what follows it in its queue. */
  consumed(slice: QueueSlice): void {
    if (slice.wasConsumed) return
    slice.wasConsumed = true
    const { clock, limiter, downloads, tiered } = this.#host
    const { key, block, offsets, positions } = slice
    const { directory } = block
    const sliceBytes = offsets.at(-1)! - offsets[0]!
    const bytes = (this.#queues.get(key)?.bytes ?? 0) + sliceBytes
    this.#queues.set(key, { position: positions[0]!, bytes, atMs: clock.monotonicMs() })
    const share = this.shareBytes(1)
    const pullBytes = Math.min(FIRST_RUN_BYTES, (PULL_MESSAGES * sliceBytes) / positions.length)
    // With so little of the cache, each pull requests its own messages.
    if (share < Math.max(pullBytes, block.bytes.length) || downloads.isFailing) return
    // While producers are active, a large download and its pulls would be one long burst.
    const limit = Math.min(share, limiter.isSlow ? BLOCK_BYTES : RUN_BYTES)
    const isThrashing = clock.monotonicMs() - this.#objects.thrashedMs < THRASHING_MS
    const targetBytes = isThrashing
      ? Math.max(pullBytes, Math.min(FIRST_RUN_BYTES, share / THRASHING_GROUPS))
      : Math.max(FIRST_RUN_BYTES, 2 * bytes)
    const runBytes = Math.min(limit, targetBytes)
    const [, until] = directory.blocksOf(key)
    let next = block.number + 1
    while (next < until && this.#objects.has(directory, next))
      if (directory.sizeOf(block.number + 1, ++next) >= Math.min(share, 2 * runBytes)) return
    if (next < until) {
      const blocks = numbers(next, Math.min(until, directory.blockAfter(next, runBytes)))
      this.pending.add(directory.first, this.#load(directory, blocks))
    } else if (tiered.segmentAt(directory.end)?.layout === 'sorted')
      this.pending.add(directory.end, this.#enterNext(directory, key, runBytes))
  }

  /** Requests a queue's start in the next window, and the small queues of its topic with it. */
  async #enterNext(last: Directory, key: number, runBytes: number): Promise<void> {
    const directory = await this.#objects.directoryAt(last.end, 'consume')
    const [from, until] = directory.blocksOf(key)
    if (from < until && this.#objects.has(directory, from)) return
    const blocks = new Set(numbers(from, Math.min(until, directory.blockAfter(from, runBytes))))
    const nearFrom = last.end - NEAR_WINDOWS * (last.end - last.first)
    for (const [other, { position }] of this.#queues) {
      if (!isSameTopic(key, other) || position < nearFrom || position >= last.end) continue
      const range = directory.blocksOf(other)
      if (directory.sizeOf(...range) <= runBytes)
        for (const block of numbers(...range)) blocks.add(block)
    }
    await this.#load(
      directory,
      [...blocks].sort((a, b) => a - b)
    )
  }

  async #load(directory: Directory, blocks: readonly number[]): Promise<void> {
    await Promise.all(this.#objects.load(directory, blocks, 'consume'))
  }
}
