/** Downloads, verifies (R-H6) and caches the directories, rows and blocks of sorted windows. */
import { type Clock, endOfTick } from '../../platform/index.ts'
import {
  CACHED_MESSAGE_BYTES,
  type CachedBlock,
  CachedMessages,
  Directory,
  inLogOrder,
  type QueueSlice,
  type StoredSegment,
  type TieredView,
  verifyBlock
} from '../../store/parts.ts'
import type { Bucket } from '../bucket.ts'
import type { CacheBudget } from '../cacheBudget.ts'
import type { DownloadLimiter } from '../downloadLimiter.ts'
import { type DownloadQueue, type Downloads, type Purpose, RUN_BYTES } from '../downloads.ts'
import {
  attemptAt,
  PART_BYTES,
  partName,
  partsFolder,
  type Range,
  sliceAt,
  type Window,
  windowAt
} from '../layout.ts'

/** Blocks that are parsed in one event loop tick. */
const TICK_BLOCKS = 16

interface DownloadedBlock extends CachedBlock {
  readonly purpose: Purpose
}

export interface SortedHost {
  readonly clock: Clock
  readonly tiered: TieredView
  readonly bucket: Bucket
  readonly downloads: Downloads
  readonly limiter: DownloadLimiter
  readonly budget: CacheBudget
}

export class SortedObjects {
  readonly messages = new CachedMessages<DownloadedBlock>()
  /** When the cache last evicted a consumer's block unread. Monotonic time, ms. */
  thrashedMs: number = Number.NEGATIVE_INFINITY
  readonly #host: SortedHost
  /** Cached and pending downloads, by the window's position plus the offset in its object. */
  readonly #directories = new Map<number, Promise<Directory>>()
  readonly #pages = new Map<number, Promise<Buffer>>()
  readonly #blocks = new Map<number, Promise<Buffer>>()

  constructor(host: SortedHost) {
    this.#host = host
  }

  /** Returns the window with this position. Throws if there is none, as after its expiry. */
  windowAt(position: number): Window & { readonly segment: StoredSegment } {
    const { tiered } = this.#host
    const segment = tiered.segmentAt(position)
    if (segment?.layout !== 'sorted') throw new Error(`tiered storage has no byte ${position}`)
    return { ...windowAt(segment, tiered.endOf(segment), position), segment }
  }

  directoryAt(position: number, purpose: Purpose): Promise<Directory> {
    const { first, directory: name } = this.windowAt(position)
    return this.#cached(this.#directories, first, purpose, async () => {
      const directory = Directory.decode(first, await this.#host.bucket.read(name))
      if (directory === null) throw new Error(`${name} is damaged`)
      return [directory, directory.bytes.length]
    })
  }

  /** Resolves to the page of rows that describes a position. */
  pageAt(directory: Directory, position: number, purpose: Purpose): Promise<Buffer> {
    const { at, length } = directory.pageOf(position)
    return this.#cached(this.#pages, directory.first + at, purpose, async () => [
      await this.#readPages(directory, at, length),
      length
    ])
  }

  /** Returns whether a block is cached or being downloaded. */
  has(directory: Directory, block: number): boolean {
    return this.#blocks.has(directory.first + directory.startOf(block))
  }

  /** Returns blocks by their ascending numbers. Adjacent ones that are missing share a request. */
  load(directory: Directory, blocks: readonly number[], purpose: Purpose): Promise<Buffer>[] {
    const missing = blocks.filter(block => !this.has(directory, block))
    for (let i = 0; i < missing.length; ) {
      const from = missing[i]!
      const limit = directory.blockAfter(from, RUN_BYTES)
      let until = from
      for (; missing[i] === until && until < limit; i++) until += 1
      this.#download(directory, from, until, purpose)
    }
    return blocks.map(block => this.#blocks.get(directory.first + directory.startOf(block))!)
  }

  /** Resolves to a range of the log, up to the end of its first window. Caches none of it. */
  async readLog({ first, end }: Range): Promise<Buffer> {
    const { downloads } = this.#host
    const directory = await this.directoryAt(first, 'consume')
    const readRows = (): Promise<Buffer> => this.#readPages(directory, 0, directory.rowsBytes)
    const rows = await downloads.run('consume', 0, readRows, directory.rowsBytes)
    const range = { first, end: Math.min(end, directory.end) }
    return await inLogOrder(directory, rows, range, async (from, until) =>
      Buffer.concat(
        await downloads.run(
          'consume',
          0,
          () => this.#readBlocks(directory, from, until),
          directory.sizeOf(from, until)
        )
      )
    )
  }

  #cached<T>(
    cache: Map<number, Promise<T>>,
    id: number,
    purpose: Purpose,
    read: () => Promise<[value: T, bytes: number]>
  ): Promise<T> {
    const known = cache.get(id)
    if (known !== undefined) return known
    const { downloads, limiter, budget } = this.#host
    downloads.throwIfQueueFull(queueOf(purpose))
    const loading = downloads.run(queueOf(purpose), 0, read).then(([value, bytes]) => {
      // The next blocks wait for these bytes, so that a read is delayed only once.
      if (purpose === 'consume') limiter.delayMs(bytes, Number.POSITIVE_INFINITY)
      budget.add(bytes, () => cache.delete(id))
      return value
    })
    loading.catch(() => cache.delete(id))
    cache.set(id, loading)
    return loading
  }

  #download(directory: Directory, from: number, until: number, purpose: Purpose): void {
    const { downloads, budget, clock } = this.#host
    downloads.throwIfQueueFull(queueOf(purpose))
    const delayMs = purpose === 'consume' ? this.#delayMs(directory, from, until) : 0
    let all = downloads.run(
      queueOf(purpose),
      delayMs,
      () => this.#readBlocks(directory, from, until),
      directory.sizeOf(from, until)
    )
    for (let number = from; number < until; number++) {
      if (number > from && (number - from) % TICK_BLOCKS === 0)
        all = all.then(blocks => endOfTick(clock).then(() => blocks))
      const id = directory.first + directory.startOf(number)
      const loading = all.then(blocks => {
        const bytes = blocks[number - from]!
        const slices = this.messages.add({ directory, number, bytes, purpose })
        const count = slices.reduce((sum, { positions }) => sum + positions.length, 0)
        budget.add(bytes.length + count * CACHED_MESSAGE_BYTES, this.#evictor(id, slices))
        return bytes
      })
      loading.catch(() => this.#blocks.delete(id))
      this.#blocks.set(id, loading)
    }
  }

  /** Returns a closure that retains no other blocks of the request. */
  #evictor(id: number, slices: QueueSlice<DownloadedBlock>[]): () => void {
    return () => {
      this.#blocks.delete(id)
      this.messages.remove(slices)
      if (slices[0]?.block.purpose === 'consume' && !slices.some(slice => slice.wasConsumed))
        this.thrashedMs = this.#host.clock.monotonicMs()
    }
  }

  /** Accounts for a download. Its queues have to keep up only with their own share of the log. */
  #delayMs(directory: Directory, from: number, until: number): number {
    const [first] = directory.blocksOf(directory.keyOf(from))
    const [, end] = directory.blocksOf(directory.keyOf(until - 1))
    const share = directory.sizeOf(first, end) / (directory.end - directory.first)
    return this.#host.limiter.delayMs(directory.sizeOf(from, until), 1 / share)
  }

  async #readPages(directory: Directory, at: number, length: number): Promise<Buffer> {
    const { positions: name } = this.windowAt(directory.first)
    const pages = Buffer.allocUnsafeSlow(length)
    const bytes = await this.#host.bucket.readInto(name, at, [pages])
    if (bytes !== length || !directory.hasPages(pages, at)) throw new Error(`${name} is damaged`)
    return pages
  }

  /** Reads each block into its own memory, so that a view of a message retains little. */
  async #readBlocks(directory: Directory, from: number, until: number): Promise<Buffer[]> {
    const { segment } = this.windowAt(directory.first)
    const startOf = (block: number): number => directory.first + directory.startOf(block)
    const blocks = numbers(from, until).map(each => Buffer.allocUnsafeSlow(directory.sizeOf(each)))
    for (let at = startOf(from); at < startOf(until); ) {
      const part = sliceAt(directory, at, PART_BYTES)
      const end = Math.min(part.end, startOf(until))
      const name = partName(partsFolder(segment), part, attemptAt(segment, at))
      const buffers = blocks.map((block, i) =>
        block.subarray(Math.max(0, at - startOf(from + i)), Math.max(0, end - startOf(from + i)))
      )
      if ((await this.#host.bucket.readInto(name, at - part.first, buffers)) !== end - at)
        throw new Error(`${name} is damaged: it has another size`)
      at = end
    }
    for (const [i, block] of blocks.entries()) verifyBlock(directory, from + i, block)
    return blocks
  }
}

function queueOf(purpose: Purpose): DownloadQueue {
  return purpose === 'consume' ? 'consumeSorted' : purpose
}

/** Returns the numbers [from, until). */
export function numbers(from: number, until: number): number[] {
  return Array.from({ length: until - from }, (_, i) => from + i)
}
