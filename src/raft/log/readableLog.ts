import {
  collectedBlocks,
  type DiskFile,
  readSpans,
  type SpanRead,
  type SpanResult
} from '../../platform/index.ts'
import type { EntryLocation, Faults, LogIndex } from '../core/index.ts'
import type { Entry } from './entry.ts'
import { LogError } from './errors.ts'
import type { IndexFile } from './indexFile.ts'
import { LOG_DEFAULTS, type LogFiles, type LogParts } from './logParts.ts'
import type { KnownConfigurations } from './metadata/configurations.ts'
import type { StoredState } from './metadata/hardState.ts'
import { EntryReader } from './reader.ts'
import { RepairWaits } from './repair/repairWaits.ts'
import { verifyRange } from './repair/verify.ts'
import type { Segments } from './segments.ts'
import { TailCache } from './tailCache.ts'
import type { Fault, HardState, LogOptions, Recovery, SegmentInfo, VerifiedRange } from './types.ts'

/** The read side of a log, from memory or disk. */
export abstract class ReadableLog {
  readonly recovery: Recovery
  /** Updated by the core that runs on this log or, without one, by the log itself. */
  readonly index: LogIndex
  /** Damaged entries found at the start or by reads since. */
  readonly faults: Faults
  readonly segmentFiles: Segments
  readonly units: IndexFile
  readonly tail: TailCache
  /** Configuration entries found at the start. Later ones are not added. */
  known: KnownConfigurations = { inLog: [], lost: [] }
  /**
   * An empty log has index 0, term 0, position `start.position` and CRC 0. `append` and `truncate`
   * change these immediately. `index` may be ahead until the core's last step has been executed.
   */
  lastIndex: number
  lastTerm: number
  lastHeaderCrc: number
  lastTimeMs: number
  /**
   * End of the last entry. The next one begins at `positionAfter(endPosition, size, segmentBytes)`.
   */
  endPosition: number
  /** Last entry that the segments have, durable under the flush mode. */
  writtenIndex: number
  /** Number of truncations so far, for the reader. */
  truncations = 0
  protected isClosed = false
  protected readonly files: LogFiles
  protected readonly reader: EntryReader
  protected readonly waits: RepairWaits
  protected readonly untrack: (() => void) | undefined

  constructor(options: LogOptions, parts: LogParts) {
    const { index } = parts
    this.recovery = parts.recovery
    this.index = index
    this.faults = index.faults
    this.segmentFiles = parts.segments
    this.units = parts.units
    this.files = parts
    this.lastIndex = index.lastIndex
    this.lastTerm = index.terms.lastTerm
    this.lastHeaderCrc = index.locations.headerCrcAt(index.lastIndex)
    this.lastTimeMs = parts.lastTimeMs
    this.endPosition = index.endPosition
    this.writtenIndex = index.lastIndex
    const { tailCacheBytes, blocks = collectedBlocks } = options
    this.tail = new TailCache(index.lastIndex + 1, tailCacheBytes, blocks)
    this.reader = new EntryReader(this, options.readCacheBytes ?? LOG_DEFAULTS.readCacheBytes)
    this.untrack = options.share?.track(() => this.tail.memoryBytes + this.reader.cachedBytes)
    this.waits = new RepairWaits(options.clock, this.faults)
  }

  /** Called by the reader. */
  abstract damaged(found: Fault): void

  get hardState(): HardState {
    return this.files.hardState.state as StoredState
  }

  /** Index of the first entry in the log, or of the next one if it is empty. */
  get firstIndex(): number {
    return this.hardState.start.index + 1
  }

  get startPosition(): number {
    return this.hardState.start.position
  }

  /** See LogReader. */
  get cachedPosition(): number {
    return this.tail.entry(this.tail.first)?.position ?? this.endPosition
  }

  segments(): SegmentInfo[] {
    return this.segmentFiles.infos(this.endPosition)
  }

  /**
   * Returns an entry from the tail cache, or null. Its bytes are valid until the current call
   * returns, unless their block is held.
   */
  entryAt(index: number): Entry | null {
    return this.tail.entry(index)
  }

  /**
   * Returns entries from `fromIndex` on that fit into `maxBytes`, at least one; null if the first
   * is not in memory. Their bytes are valid as with `entryAt`.
   */
  recentEntries(fromIndex: number, maxBytes: number): Entry[] | null {
    return this.tail.entriesFrom(fromIndex, maxBytes)
  }

  /**
   * Reads entries from memory or disk and verifies their CRCs. Empty beyond the last entry; ends
   * before a fault. Rejects with DamagedEntryError if `fromIndex` itself is damaged, with
   * TrimmedError below the first entry.
   */
  async readEntries(fromIndex: number, maxBytes: number): Promise<Entry[]> {
    if (fromIndex > this.lastIndex) return []
    const recent = this.recentEntries(fromIndex, maxBytes)
    if (recent !== null) {
      for (const { bytes } of recent) this.tail.blocks.keep(bytes)
      return recent
    }
    this.assertOpen()
    return [...(await this.reader.entriesFrom(fromIndex, maxBytes))]
  }

  /**
   * Returns the term of an entry or of the one before the log's start; 0 outside of the log, null
   * for a damaged entry of unknown term.
   */
  termAt(index: number): number | null {
    return this.faults.get(index)?.term === null ? null : this.index.terms.termAt(index)
  }

  /** Resolves to null if the entry is not in the log or its CRC is unknown. */
  async headerCrcAt(index: number): Promise<number | null> {
    const { start } = this.hardState
    if (index === start.index) return start.headerCrc
    if (index < start.index || index > this.lastIndex) return null
    const fault = this.faults.get(index)
    if (fault !== null) return fault.headerCrc
    try {
      return (await this.reader.locate(index)).headerCrc
    } catch (error) {
      if (error instanceof LogError) return null
      throw error
    }
  }

  /** See LogReader. */
  peek(position: number, lengthBytes: number, hold = false): Buffer | null {
    return this.reader.peek(position, lengthBytes, hold)
  }

  /** Reads from memory or disk and verifies the whole entry's CRC. Rejects like `readEntries`. */
  read(position: number, lengthBytes: number, hold = false): Promise<Buffer> {
    return this.reader.bytes(position, lengthBytes, hold)
  }

  /** See LogReader. */
  readSpans(segmentPosition: number, read: SpanRead): Promise<SpanResult> {
    return this.#withFileAt(segmentPosition, file => readSpans(file, read))
  }

  /** See LogReader. */
  async prefetch(position: number, length: number): Promise<void> {
    const inSegment = position % this.segmentFiles.segmentBytes
    // The reads that follow meet the same error.
    await this.#withFileAt(position, async file => file.prefetch?.(inSegment, length)).catch(
      () => {}
    )
  }

  async #withFileAt<T>(position: number, work: (file: DiskFile) => Promise<T>): Promise<T> {
    this.assertOpen()
    const segment = this.segmentFiles.at(position)
    if (segment === null)
      throw new LogError('LMQ_LOG_NOT_THERE', `there is no segment at ${position}`)
    const file = await this.segmentFiles.acquire(segment)
    try {
      return await work(file)
    } finally {
      this.segmentFiles.release(segment)
    }
  }

  /** See LogReader. */
  awaitingRepair<T>(read: () => Promise<T>, timeoutMs: number): Promise<T> {
    return this.waits.awaitingRepair(read, timeoutMs)
  }

  /** Resolves to the index of the entry at `position`. Rejects like `readEntries`. */
  async indexAt(position: number): Promise<number> {
    this.assertOpen()
    return (await this.reader.locateAt(position)).index
  }

  /**
   * See RaftNode.verify. Covers written entries only, and not the first ones of a log that is being
   * trimmed.
   */
  verify(
    fromIndex: number,
    maxBytes: number,
    visit: (entries: readonly Entry[]) => void = () => {}
  ): Promise<VerifiedRange> {
    this.assertOpen()
    return verifyRange(this, this.reader, fromIndex, maxBytes, visit)
  }

  /** Rejects with DamagedEntryError or TrimmedError. */
  locate(index: number): Promise<EntryLocation> {
    return this.reader.locate(index)
  }

  /**
   * Reads `length` unchecked bytes of one segment from `position` on: fewer at the end of its file,
   * null if it is trimmed.
   */
  async readUnchecked(position: number, length: number): Promise<Buffer | null> {
    const segment = this.segmentFiles.at(position)
    if (segment === null || segment.retired) return null
    const target = Buffer.allocUnsafeSlow(length)
    const inSegment = position - segment.firstPosition
    const bytesRead = await this.segmentFiles.read(segment, target, length, inSegment)
    return target.subarray(0, bytesRead)
  }

  /** Throws if the log is closed. */
  assertOpen(): void {
    if (this.isClosed) throw new LogError('LMQ_LOG_CLOSED', 'the log is closed')
  }
}
