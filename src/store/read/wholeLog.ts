/**
 * Reads the log by position. What lies before the local start is in the files of moved messages, or
 * in the group's bucket.
 */

import type { Entry, LogReader } from '../../raft/index.ts'
import { firstEndingAfter } from '../metadata/moved.ts'
import type { MovedVisitor } from '../moved/movedFile.ts'
import type { MovedReader } from '../moved/movedReader.ts'
import type { LogRanges, PageReader } from '../pages/pageReader.ts'
import type { StoreTables } from '../tables/tables.ts'
import { writtenOff, writtenOffAt } from '../values/writtenOff.ts'
import { limited } from './bucketWait.ts'
import { type PullRequest, REPAIR_TIMEOUT_MS } from './pull.ts'

/** The log as pulls need it. */
export type MessageLog = Pick<LogReader, 'committedPosition' | 'peek'>

type ReadOptions = Pick<
  PullRequest,
  'account' | 'group' | 'repairTimeoutMs' | 'bucketWait' | 'holdsChunks'
>

/** Consumers read in order; lookups by id, key or time read anywhere. */
type Purpose = 'consume' | 'lookUp'

/** Reads stored segments. Everything that it returns is verified. */
export interface BucketReader {
  /** Returns null if the bytes are not in memory. `hold`: as for `LogReader`. */
  peek(position: number, length: number, hold?: boolean): Buffer | null
  /** Rejects if the bucket does not deliver them within a few seconds. */
  read(position: number, length: number, purpose: Purpose, hold?: boolean): Promise<Buffer>
  /** Starts to fetch the first few of these positions. */
  prefetch(positions: readonly number[], purpose: Purpose): void
  /** Yields the stored entries that overlap [from, until), bypassing the cache. */
  entries(from: number, until: number): AsyncGenerator<readonly Entry[]>
  /** Whether a read has failed in the last seconds. */
  readonly isFailing: boolean
}

export interface WholeLogHost {
  readonly tables: StoreTables
  readonly pageReader: PageReader
  readonly moved: MovedReader
  /**
   * Position before which this member's queues do not cover the moved messages and tiered storage,
   * nor its key index the latter; 0 if they are complete.
   */
  readonly unindexed: { before: number }
  log(): LogReader
  /** See `MovedRepair`. */
  movedRepair(): Pick<LogReader, 'awaitingRepair'> & { readonly hasFailed: boolean }
  /** Returns null if this member has no bucket. */
  bucket(): BucketReader | null
}

export const NO_BUCKET = 'the group uses tiered storage, but this member has no objectStoreBucket'

export class WholeLog implements MessageLog {
  readonly #host: WholeLogHost

  constructor(host: WholeLogHost) {
    this.#host = host
  }

  get committedPosition(): number {
    return this.#host.log().committedPosition
  }

  /** The start of the local log, or of tiered storage. Only moved messages lie before it. */
  get startPosition(): number {
    return this.#inLogFrom(0)
  }

  /** Whether this member's queues still lack moved messages, or some in tiered storage. */
  get isIndexing(): boolean {
    const { tables, unindexed } = this.#host
    const movedFrom = tables.kept.segments[0]?.first ?? Number.POSITIVE_INFINITY
    return unindexed.before > movedFrom || this.indexedPosition > this.startPosition
  }

  /** First position from `startPosition` on from which queues and key index have all messages. */
  get indexedPosition(): number {
    const { tables, unindexed } = this.#host
    return Math.max(this.startPosition, tables.tiered.isOn ? unindexed.before : 0)
  }

  /** Whether a read from the bucket would probably fail now. */
  get isFailing(): boolean {
    return this.#host.bucket()?.isFailing ?? true
  }

  /** Whether only the bucket can have this position. */
  isRemote(position: number): boolean {
    const { tables, log } = this.#host
    return tables.tiered.isOn && position < log().startPosition && !this.isMoved(position)
  }

  /** Whether only a file of moved messages can have this position. */
  isMoved(position: number): boolean {
    const { tables, log, moved } = this.#host
    // Each read of a message passes here, and most stores have never moved one.
    if (tables.kept.segments.length === 0 && moved.files.length === 0) return false
    return position < log().startPosition && moved.segmentAt(position) !== undefined
  }

  /** Whether the position is before the local log, but may still be readable. */
  isOutside(position: number): boolean {
    const { tables, log } = this.#host
    return tables.tiered.isOn ? position < log().startPosition : this.isMoved(position)
  }

  /** Like `keptFrom`, but also skips a range that is written off. */
  readableFrom(position: number): number {
    return this.keptFrom(writtenOffAt(this.#host.tables, position)?.to ?? position)
  }

  /**
   * Returns the first position from this one on that retention has not deleted. In a moved segment,
   * a message counts as deleted only after a read has missed it.
   */
  keptFrom(position: number): number {
    const { tables, log, moved } = this.#host
    if (position >= log().startPosition) return position
    if (this.isMoved(position)) return moved.isAbsent(position) ? position + 1 : position
    const { segments } = tables.kept
    const next = segments[firstEndingAfter(segments, position)]?.first ?? Number.POSITIVE_INFINITY
    return Math.min(this.#inLogFrom(position), Math.max(position, next))
  }

  #inLogFrom(position: number): number {
    const { tables, log } = this.#host
    const { startPosition } = log()
    if (!tables.tiered.isOn || position >= startPosition) return Math.max(position, startPosition)
    return Math.min(tables.keptFrom(position), startPosition)
  }

  peek(position: number, length: number, hold?: boolean): Buffer | null {
    if (!this.isOutside(position)) return this.#host.log().peek(position, length, hold)
    if (writtenOffAt(this.#host.tables, position) !== undefined) return null
    if (this.isMoved(position)) return this.#host.moved.peek(position, length)
    return this.#host.bucket()?.peek(position, length, hold) ?? null
  }

  /**
   * Reads a list of ranges. Resolves to chunks that each have one or more of them, in order. They
   * end before a range that is unreadable, or that would be a second wait for the bucket. Rejects
   * if the first one is unreadable.
   */
  async read(ranges: LogRanges, options: ReadOptions): Promise<Buffer[]> {
    const { positions, lengths } = ranges
    const { tables } = this.#host
    const lost =
      writtenOff(tables).ranges.length === 0
        ? lengths.indexOf(0)
        : positions.findIndex((at, i) => lengths[i] === 0 || writtenOffAt(tables, at) !== undefined)
    if (lost > 0)
      return await this.read(
        { positions: positions.slice(0, lost), lengths: lengths.slice(0, lost) },
        options
      )
    if (lost === 0) {
      if (writtenOffAt(tables, positions[0]!)) throw new Error('the message is written off')
      // An empty unit stands for a message of an entry that was unreadable, and may still be.
      return [await this.#readOne(positions[0]!, 0, options, true)]
    }
    const { holdsChunks: hold } = options
    const owner = options.account || (options.group ?? '')
    const chunks: Buffer[] = []
    this.prefetch(positions, 'consume')
    for (let next = 0; next < positions.length; ) {
      const position = positions[next]!
      let chunk: Buffer | null
      try {
        chunk = this.peek(position, lengths[next]!, hold)
        if (chunk === null && !this.isOutside(position))
          chunk = await this.#host.pageReader.read(ranges, next, owner, hold)
        if (chunk === null && next > 0 && this.isRemote(position)) break
        chunk ??= await this.#readOne(position, lengths[next]!, options, next === 0)
      } catch (error) {
        if (next === 0) throw error
        break
      }
      chunks.push(chunk)
      // At least one, because a unit may be empty.
      for (let bytes = lengths[next++]!; bytes < chunk.length; ) bytes += lengths[next++]!
    }
    return chunks
  }

  /** As `read`, with a view for each range, which is not held. */
  async readEach(ranges: LogRanges, options: ReadOptions): Promise<Buffer[]> {
    return splitChunks(await this.read(ranges, { ...options, holdsChunks: false }), ranges.lengths)
  }

  /** Reads with its whole entry, or from outside the log. Only a first range awaits a repair. */
  #readOne(
    position: number,
    length: number,
    { holdsChunks: hold, repairTimeoutMs = 0, bucketWait }: ReadOptions,
    isFirst: boolean
  ): Promise<Buffer> {
    const { moved, movedRepair } = this.#host
    const log = this.#host.log()
    const timeoutMs = isFirst ? repairTimeoutMs : 0
    return this.fromEitherTier(
      position,
      () => log.awaitingRepair(() => log.read(position, length, hold), timeoutMs),
      () =>
        this.isMoved(position)
          ? movedRepair().awaitingRepair(() => moved.read(position, length, true), timeoutMs)
          : limited(this.#bucket.read(position, length, 'consume', hold), bucketWait)
    )
  }

  /** Reads with `local`, or with `outside` if the position leaves the log before or meanwhile. */
  async fromEitherTier<T>(
    position: number,
    local: () => Promise<T>,
    outside: () => Promise<T>
  ): Promise<T> {
    try {
      if (!this.isOutside(position)) return await local()
    } catch (error) {
      if (!this.isOutside(position)) throw error
    }
    return await outside()
  }

  /** Reads from outside the log for a lookup. The bucket queues it separately from consumers. */
  async lookUp(position: number, length: number): Promise<Buffer> {
    if (this.isMoved(position)) return await this.#host.moved.read(position, length, false)
    return await this.#bucket.read(position, length, 'lookUp')
  }

  /** See `MovedReader.message`. It waits for a repair, unless none is to be expected. */
  movedMessage(position: number): Promise<Buffer | null> {
    const repair = this.#host.movedRepair()
    const timeoutMs = repair.hasFailed ? 0 : REPAIR_TIMEOUT_MS
    return repair.awaitingRepair(() => this.#host.moved.message(position), timeoutMs)
  }

  /** See `MovedReader.scan`. */
  scanMoved(from: number, until: number, visitor: MovedVisitor): Promise<number> {
    return this.#host.moved.scan(from, until, visitor)
  }

  /** See `BucketReader`. */
  prefetch(positions: readonly number[], purpose: Purpose): void {
    if (!this.#host.tables.tiered.isOn) return
    const remote = positions.filter(position => this.isRemote(position))
    this.#host.bucket()?.prefetch(remote, purpose)
  }

  /** See `BucketReader`. */
  async *storedEntries(from: number, until: number): AsyncGenerator<readonly Entry[]> {
    // A snapshot's log may start after the trim position in its state. The rest would look like a
    // gap.
    if (until > this.#host.tables.trim.position) throw new Error('the log is not applied yet')
    if (this.#inLogFrom(from) < until) yield* this.#bucket.entries(from, until)
  }

  get #bucket(): BucketReader {
    const bucket = this.#host.bucket()
    if (bucket === null) throw new Error(NO_BUCKET)
    return bucket
  }
}

/** Returns a view for each range in the result of `WholeLog.read`. */
function splitChunks(chunks: readonly Buffer[], lengths: readonly number[]): Buffer[] {
  const views: Buffer[] = []
  for (const chunk of chunks) {
    let at = 0
    do {
      const end = at + lengths[views.length]!
      views.push(chunk.subarray(at, end))
      at = end
    } while (at < chunk.length)
  }
  return views
}
