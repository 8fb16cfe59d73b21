/**
 * Reads moved messages by their positions. A queue's messages are adjacent in the files, so one
 * read for a consumer also fills the cache with its next messages.
 */
import { BoundedMap, bufferLimit, type MemoryBudget } from '../../platform/index.ts'
import { getUint32 } from '../../protocol/index.ts'
import { type KeptMessages, rangeAt, type SegmentRange } from '../metadata/moved.ts'
import {
  bytesAt,
  CACHED_MESSAGE_BYTES,
  CachedMessages,
  type QueueSlice
} from '../sorted/cachedMessages.ts'
import type { Directory } from '../sorted/directory.ts'
import type { MovedFile, MovedVisitor } from './movedFile.ts'
import type { MovedFiles } from './movedFiles.ts'
import { scanSegment } from './movedScan.ts'

/** The cache holds the read-ahead of this many queues. */
const READ_AHEAD_QUEUES = 256
/** Positions of which the absence is remembered. A caller checks it right after its read. */
const ABSENT_MAX = 10_000

export interface MovedReaderHost {
  readonly memory: MemoryBudget
  readonly movedFiles: MovedFiles
  readonly tables: { readonly kept: KeptMessages }
}

/** A directory, a page of rows, or the blocks of one read. */
interface Cached {
  readonly bytes: number
  readonly value: Directory | Buffer | null
  readonly slices: readonly QueueSlice[]
}

export class MovedReader {
  /** Memory of the cache. */
  memoryBytes = 0
  /** See `MovedFiles.all`. */
  readonly files: readonly MovedFile[]
  readonly #host: MovedReaderHost
  readonly #limitBytes: number
  readonly #messages = new CachedMessages()
  readonly #cache = new BoundedMap<string, Cached>(Number.POSITIVE_INFINITY)
  readonly #absent = new BoundedMap<number, true>(ABSENT_MAX)
  /** Part of the cache's keys, because a rewritten file has other bytes at the same offsets. */
  readonly #serials = new WeakMap<MovedFile, number>()
  #lastSerial = 0

  constructor(host: MovedReaderHost) {
    this.#host = host
    this.files = host.movedFiles.all
    this.#limitBytes = bufferLimit(host.memory, 'movedCache')
  }

  /**
   * Returns the moved segment with this position, which must be before the log's start. The file of
   * a listed segment may be missing, and a snapshot may bring a file that is not listed yet.
   */
  segmentAt(position: number): SegmentRange | undefined {
    const { tables, movedFiles } = this.#host
    return rangeAt(tables.kept.segments, position) ?? movedFiles.at(position)
  }

  /** Whether a recent read has found that no message was kept at this position. */
  isAbsent(position: number): boolean {
    return this.#absent.has(position)
  }

  /** Returns `length` bytes from the start of a message on, or null if they are not cached. */
  peek(position: number, length: number): Buffer | null {
    const slice = this.#messages.find(position)
    const bytes = slice === undefined ? null : bytesAt(slice, position, length)
    return bytes?.length === length ? bytes : null
  }

  /**
   * Resolves to `length` bytes from the start of a message on. They may span messages that were
   * adjacent in the log. Rejects if one of them was not kept, or with MovedDamagedError.
   */
  async read(position: number, length: number, readsAhead: boolean): Promise<Buffer> {
    const pieces: Buffer[] = []
    let at = position
    do {
      const slice = await this.#sliceAt(at, readsAhead)
      if (slice === null) throw new Error(`retention has deleted the message at ${at}`)
      pieces.push(bytesAt(slice, at, position + length - at))
      at += pieces.at(-1)!.length
    } while (at < position + length)
    return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces)
  }

  /** Resolves to null if no message was kept at this position. Rejects with MovedDamagedError. */
  async message(position: number): Promise<Buffer | null> {
    const slice = await this.#sliceAt(position, false)
    if (slice === null) return null
    // A view would retain all blocks of its read.
    return Buffer.from(bytesAt(slice, position, getUint32(bytesAt(slice, position, 4), 0)))
  }

  /**
   * Visits the messages in [from, until) of the moved segment with `from`, bypassing the cache.
   * Resolves to the end of that segment. Rejects with MovedDamagedError.
   */
  async scan(from: number, until: number, visitor: MovedVisitor): Promise<number> {
    const segment = this.segmentAt(from)!
    await scanSegment(this.#host.movedFiles, segment, visitor, { first: from, end: until })
    return segment.end
  }

  async #sliceAt(position: number, readsAhead: boolean): Promise<QueueSlice | null> {
    const cached = this.#messages.find(position)
    if (cached !== undefined) return cached
    const segment = this.segmentAt(position)
    if (segment === undefined || this.isAbsent(position)) return null
    const load = (file: MovedFile): Promise<QueueSlice | null> =>
      this.#load(file, position, readsAhead)
    const slice = await this.#host.movedFiles.use(segment, load)
    if (slice === null) this.#absent.set(position, true)
    return slice
  }

  async #load(file: MovedFile, position: number, readsAhead: boolean): Promise<QueueSlice | null> {
    const window = await file.windowAt(position)
    if (window === undefined) return null
    if (!this.#serials.has(file)) this.#serials.set(file, ++this.#lastSerial)
    const name = `${this.#serials.get(file)} ${window[0]}`
    const directory = await this.#cached(name, () => file.directory(window))
    const page = directory.pageOf(position)
    const rows = await this.#cached(`${name} ${page.at}`, () => file.rows(window, directory, page))
    const sortedAt = directory.findRow(position, rows)
    if (sortedAt < 0) return null
    const from = directory.blockAt(sortedAt)
    const [, queueEnd] = directory.blocksOf(directory.keyOf(from))
    const aheadBytes = readsAhead ? this.#limitBytes / READ_AHEAD_QUEUES : 0
    const until = Math.min(queueEnd, directory.blockAfter(from, aheadBytes))
    const blocks = await file.blocks(window, directory, from, until)
    const key = `${name} block ${from}`
    // Two readers may have missed the same block. Its first copy must not remove the second's.
    this.#evict(key)
    const slices = blocks.flatMap((bytes, i) =>
      this.#messages.add({ directory, number: from + i, bytes })
    )
    const slice = this.#messages.find(position) ?? null
    const messages = slices.reduce((sum, { positions }) => sum + positions.length, 0)
    const bytes = directory.sizeOf(from, until) + messages * CACHED_MESSAGE_BYTES
    this.#add(key, { bytes, value: null, slices })
    return slice
  }

  async #cached<T extends Directory | Buffer>(key: string, load: () => Promise<T>): Promise<T> {
    const known = this.#cache.get(key)
    if (known !== undefined) {
      this.#cache.set(key, known)
      return known.value as T
    }
    const value = await load()
    const { length } = Buffer.isBuffer(value) ? value : value.bytes
    this.#evict(key)
    this.#add(key, { bytes: length, value, slices: [] })
    return value
  }

  #add(key: string, cached: Cached): void {
    this.#cache.set(key, cached)
    this.memoryBytes += cached.bytes
    this.#cache.evictWhile(oldest => {
      if (this.memoryBytes <= this.#limitBytes) return false
      this.#release(oldest)
      return true
    })
  }

  #evict(key: string): void {
    const cached = this.#cache.get(key)
    if (cached === undefined) return
    this.#cache.delete(key)
    this.#release(cached)
  }

  #release({ bytes, slices }: Cached): void {
    this.memoryBytes -= bytes
    this.#messages.remove(slices)
  }
}
