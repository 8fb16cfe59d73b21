/**
 * Reads the log by position: from disk, or from the group's bucket for positions before the local
 * start.
 */
import { Mutex } from '../../platform/index.ts'
import type { Entry, LogReader } from '../../raft/index.ts'
import type { StoreTables } from '../tables/tables.ts'

/** The log as pulls need it. */
export type MessageLog = Pick<LogReader, 'committedPosition' | 'peek' | 'read' | 'awaitingRepair'>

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
  /**
   * Position before which this member's queues and key index do not cover tiered storage; 0 if they
   * are complete.
   */
  readonly unindexed: { before: number }
  log(): LogReader
  /** Returns null if this member has no bucket. */
  bucket(): BucketReader | null
}

export const NO_BUCKET = 'the group uses tiered storage, but this member has no objectStoreBucket'

/** Number of scattered reads at a time. More would take the threads of the log's writes. */
const SCATTERED_READS_MAX = 4
/** Scattered reads within so many bytes run in turn, so that they can share a cached block. */
const REGION_BYTES = 64 * 1024

export class WholeLog implements MessageLog {
  readonly #scatteredReads = Array.from({ length: SCATTERED_READS_MAX }, () => new Mutex())
  readonly #host: WholeLogHost

  constructor(host: WholeLogHost) {
    this.#host = host
  }

  get committedPosition(): number {
    return this.#host.log().committedPosition
  }

  /** First position from which this member's queues and key index have all messages. */
  get indexedPosition(): number {
    const { tables, unindexed } = this.#host
    return Math.max(this.keptFrom(0), tables.tiered.isOn ? unindexed.before : 0)
  }

  /** Whether a read from the bucket would probably fail now. */
  get isFailing(): boolean {
    return this.#host.bucket()?.isFailing ?? true
  }

  /** Whether only the bucket can have this position. */
  isRemote(position: number): boolean {
    return this.#host.tables.tiered.isOn && position < this.#host.log().startPosition
  }

  /** Returns the first position from this one on that retention has not deleted. */
  keptFrom(position: number): number {
    const { startPosition } = this.#host.log()
    if (!this.isRemote(position)) return Math.max(position, startPosition)
    return Math.min(this.#host.tables.keptFrom(position), startPosition)
  }

  peek(position: number, length: number, hold?: boolean): Buffer | null {
    if (!this.isRemote(position)) return this.#host.log().peek(position, length, hold)
    return this.#host.bucket()?.peek(position, length, hold) ?? null
  }

  read(position: number, length: number, hold?: boolean): Promise<Buffer> {
    return this.#read(position, length, 'consume', hold)
  }

  /**
   * Reads local bytes whose neighbours the caller does not need, without read-ahead. Resolves to a
   * copy, because views would keep a block in memory for each message.
   */
  async readScattered(position: number, length: number): Promise<Buffer> {
    const log = this.#host.log()
    const mutex = this.#scatteredReads[Math.floor(position / REGION_BYTES) % SCATTERED_READS_MAX]!
    const read = (): Promise<Buffer> => log.readSized(position, length, () => length)
    try {
      return Buffer.from(log.peek(position, length) ?? (await mutex.run(read)))
    } catch (error) {
      if (!this.isRemote(position)) throw error
      return await this.read(position, length)
    }
  }

  /** Reads for a lookup, which is queued for the bucket separately from consumers. */
  lookUp(position: number, length: number): Promise<Buffer> {
    return this.#read(position, length, 'lookUp')
  }

  async #read(position: number, length: number, purpose: Purpose, hold?: boolean): Promise<Buffer> {
    try {
      if (!this.isRemote(position)) return await this.#host.log().read(position, length, hold)
    } catch (error) {
      // The segment may have been deleted locally during the read.
      if (!this.isRemote(position)) throw error
    }
    return await this.#bucket.read(position, length, purpose, hold)
  }

  awaitingRepair<T>(read: () => Promise<T>, timeoutMs: number): Promise<T> {
    return this.#host.log().awaitingRepair(read, timeoutMs)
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
    if (this.keptFrom(from) < until) yield* this.#bucket.entries(from, until)
  }

  get #bucket(): BucketReader {
    const bucket = this.#host.bucket()
    if (bucket === null) throw new Error(NO_BUCKET)
    return bucket
  }
}
