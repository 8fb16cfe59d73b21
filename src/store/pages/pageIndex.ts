/**
 * The page index has a checksum and the store times for each page of the committed log, so that a
 * message is verified, and its time is known, without its entry. Each member derives its own while
 * it applies entries. Missing blocks, such as those of an older version, are backfilled.
 */
import {
  BoundedMap,
  bufferLimit,
  type Clock,
  type Disk,
  getOrInsert,
  type Logger,
  type MemoryBudget,
  PeriodicTask,
  reasonOf
} from '../../platform/index.ts'
import type { Entry, LogReader } from '../../raft/index.ts'
import {
  BLOCK_BYTES,
  type PageBlock,
  PageBlockBuilder,
  PageGeometry,
  type StoreTimes
} from './pageBlock.ts'
import { PageFiles } from './pageFiles.ts'

/** Memory of a cached block, with its objects. */
const CACHED_BLOCK_BYTES = 3_500
const MISSED_BLOCKS_MAX = 4096
/** Leaves the broker time to start, unless a reader needs a block. */
const BACKFILL_DELAY_MS = 5_000
/** The backfill pauses for this multiple of its working time, so it adapts to a slow disk. */
const BACKFILL_PAUSE_FACTOR = 2
/** Shortest pause after a built block: below 50 MiB a second, of a cloud disk's 125. */
const BACKFILL_PAUSE_MS_MIN = 20
/** Pause after a block that cannot be built, which its readers request again and again. */
const BACKFILL_RETRY_MS = 5_000

export interface PageIndexHost {
  readonly clock: Clock
  readonly disk: Disk
  readonly memory: MemoryBudget
  readonly logger: Logger
  readonly directory: string
  readonly segmentBytes: number
  log(): LogReader
}

export class PageIndex {
  readonly geometry: PageGeometry
  readonly #host: PageIndexHost
  readonly #files: PageFiles
  /** By position; null for a block that is known to be missing or wrong. */
  readonly #cache: BoundedMap<number, PageBlock | null>
  readonly #loading = new Map<number, Promise<PageBlock | null>>()
  #builder: PageBlockBuilder | null = null
  readonly #backfill: PeriodicTask
  /** Segments to check block by block, the newest last. Each element is the next block. */
  #unchecked: number[] = []
  /** Blocks that readers have missed. They come first. */
  readonly #missed = new BoundedMap<number, null>(MISSED_BLOCKS_MAX)
  /** By block: the monotonic time before which requests for it are ignored, ms. */
  readonly #retryMs = new BoundedMap<number, number>(MISSED_BLOCKS_MAX)
  #state: 'stopped' | 'idle' | 'backfilling' = 'stopped'
  #isWriteFailing = false

  constructor(host: PageIndexHost) {
    this.#host = host
    this.#cache = new BoundedMap(
      Math.floor(bufferLimit(host.memory, 'pageIndex') / CACHED_BLOCK_BYTES)
    )
    this.geometry = new PageGeometry(host.segmentBytes)
    this.#files = new PageFiles(host.disk, host.directory, this.geometry, host.log)
    this.#backfill = new PeriodicTask(host.clock, () => this.#backfillStep())
  }

  /** Memory of the cached blocks. */
  get memoryBytes(): number {
    return this.#cache.size * CACHED_BLOCK_BYTES
  }

  /** Schedules the backfill of segments whose files are incomplete. Never rejects. */
  async start(): Promise<void> {
    const { geometry } = this
    const { startPosition, committedPosition } = this.#host.log()
    this.#state = 'idle'
    const complete = await this.#files.completeSegments().catch(() => new Set<number>())
    const end = geometry.blockFirst(committedPosition)
    for (let at = geometry.segmentFirst(startPosition); at < end; at += geometry.segmentBytes)
      if (!complete.has(at)) this.#unchecked.push(at)
    if (this.#state === 'idle' && this.#unchecked.length > 0)
      this.#backfill.after(BACKFILL_DELAY_MS)
  }

  stopBackfill(): Promise<void> {
    this.#state = 'stopped'
    return this.#backfill.stop()
  }

  /** Completes pending writes, and closes the files. */
  close(): Promise<void> {
    return this.#files.close()
  }

  /** Adds the next applied entry, with the store times of its messages. */
  add(entry: Entry, times: StoreTimes): void {
    // The start of the first entry's block is not at hand, so the backfill builds that one.
    this.#builder ??= this.#builderFrom(this.geometry.blockEnd(entry.position - 1))
    this.#builder.add(entry, times)
  }

  /** Returns the block with this position; null if it is missing, undefined if it is not loaded. */
  peek(position: number): PageBlock | null | undefined {
    const first = this.geometry.blockFirst(position)
    const block = this.#cache.get(first)
    if (block === null) this.#request(first)
    return block
  }

  /** Resolves to the block with this position; null if it is missing. Never rejects. */
  async load(position: number): Promise<PageBlock | null> {
    const known = this.peek(position)
    const first = this.geometry.blockFirst(position)
    if (known !== undefined || !this.#isCommitted(first)) return known ?? null
    return await getOrInsert(this.#loading, first, async () => {
      const block = await this.#files.read(first)
      this.#loading.delete(first)
      if (!this.#cache.has(first)) this.#cache.set(first, block)
      return this.peek(first) ?? null
    })
  }

  /**
   * Builds the block again, because one of its pages does not match. That reads its entries, and so
   * starts the repair of a damaged one.
   */
  invalidate(position: number): void {
    const first = this.geometry.blockFirst(position)
    this.#cache.set(first, null)
    this.#request(first)
  }

  /** Deletes what precedes the log's start. */
  trim(): Promise<void> {
    return this.#files.trim()
  }

  #isCommitted(first: number): boolean {
    const { startPosition, committedPosition } = this.#host.log()
    return first >= startPosition && this.geometry.blockEnd(first) <= committedPosition
  }

  /** Whether the backfill has yet to finish the segment with this position. */
  #isUnchecked(position: number): boolean {
    const segment = this.geometry.segmentFirst(position)
    return this.#unchecked.some(next => this.geometry.segmentFirst(next) === segment)
  }

  #builderFrom(first: number): PageBlockBuilder {
    return new PageBlockBuilder(this.geometry, first, block => void this.#save(block))
  }

  async #save(block: PageBlock): Promise<void> {
    this.#cache.set(block.first, block)
    // A file of full length counts as complete at the next start, so the backfill writes its end.
    if (this.geometry.isLastBlock(block.first) && this.#isUnchecked(block.first)) return
    try {
      await this.#files.write(block)
      this.#isWriteFailing = false
    } catch (error) {
      if (!this.#isWriteFailing)
        this.#host.logger.warn('LMQ2060: Could not write the page index', {
          reason: reasonOf(error)
        })
      this.#isWriteFailing = true
    }
  }

  #request(first: number): void {
    if (this.#host.clock.monotonicMs() < (this.#retryMs.get(first) ?? 0)) return
    if (!this.#missed.has(first)) this.#missed.set(first, null)
    if (this.#state !== 'idle') return
    this.#state = 'backfilling'
    this.#backfill.after(0)
  }

  /** Builds one block unless it exists. Resolves to the pause before the next step, ms. */
  async #backfillStep(): Promise<number | undefined> {
    const { clock } = this.#host
    const first = this.#nextToCheck()
    this.#state = first === undefined ? 'idle' : 'backfilling'
    if (first === undefined) return undefined
    if (!this.#isCommitted(first)) return 0
    const startMs = clock.monotonicMs()
    const block = this.#cache.has(first) ? this.#cache.get(first) : await this.#files.read(first)
    // The log reports a damaged entry itself. A later reader requests the block again.
    if (block === null)
      await this.#build(first).catch(() =>
        this.#retryMs.set(first, clock.monotonicMs() + BACKFILL_RETRY_MS)
      )
    else if (block !== undefined && this.geometry.isLastBlock(first)) await this.#save(block)
    const pauseMs = (clock.monotonicMs() - startMs) * BACKFILL_PAUSE_FACTOR
    return Math.max(pauseMs, block === null ? BACKFILL_PAUSE_MS_MIN : 0)
  }

  #nextToCheck(): number | undefined {
    for (const first of this.#missed.keys()) {
      this.#missed.delete(first)
      return first
    }
    const first = this.#unchecked.pop()
    if (first === undefined) return undefined
    const next = this.geometry.blockEnd(first)
    if (!this.geometry.isLastBlock(first) && this.#isCommitted(next)) this.#unchecked.push(next)
    return first
  }

  async #build(first: number): Promise<void> {
    const log = this.#host.log()
    const builder = this.#builderFrom(first)
    const end = this.geometry.blockEnd(first)
    let index = await log.indexAt(first)
    for (let bytes = BLOCK_BYTES; builder.first === first; ) {
      const entries = await log.readEntries(index, bytes)
      if (entries.length === 0) return
      for (const entry of entries) {
        // Entries after the block may not be committed.
        if (builder.first > first) return
        builder.add(entry)
        bytes = end - entry.position - entry.bytes.length
      }
      index += entries.length
    }
  }
}
