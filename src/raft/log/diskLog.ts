import { Mutex } from '../../platform/index.ts'
import type { EntryLocation, Truncation } from '../core/index.ts'
import { type Entry, EntryKind, entryHeaderCrc } from './entry.ts'
import { LogError, LogFailedError } from './errors.ts'
import { unitOf } from './indexFile.ts'
import { closeFiles, LOG_DEFAULTS, type LogParts } from './logParts.ts'
import { storedConfiguration } from './metadata/configurations.ts'
import { assertKeepsVote } from './metadata/hardState.ts'
import { WatermarkSaver } from './metadata/watermark.ts'
import { Preallocator } from './preallocator.ts'
import { ReadableLog } from './readableLog.ts'
import { assertContinuesLog } from './recovery/continuity.ts'
import { FileNames } from './repair/fileNames.ts'
import { LostEntries } from './repair/lostEntries.ts'
import { Repairer } from './repair/repairer.ts'
import type { Segment } from './segments.ts'
import { SegmentWriter } from './segmentWriter.ts'
import { reportShortage } from './shortage.ts'
import { StorageQueue, type TruncateOperation } from './storageQueue.ts'
import type {
  Fault,
  HardStatePatch,
  LogListener,
  LogOptions,
  LogStatistics,
  WriteDone
} from './types.ts'

/** Duration from which a single operation is worth an operator's attention, ms. */
const HUNG_MS = 3_000

/** The on-disk log, with a single writer, without the members that only its own parts use. */
export type RaftLog = Readonly<Omit<DiskLog, Internal>>
type Internal = 'segmentFiles' | 'units' | 'tail' | 'truncations' | 'fail' | 'repaired'

/** The on-disk log. `openLog` creates it from the result of recovery. */
export class DiskLog extends ReadableLog {
  /** End of the last committed entry. */
  committedPosition: number
  /** Last entry that was synced (R-D5). */
  syncedIndex: number
  /** Invariant: released <= commitIndex <= lastIndex. Neither decreases. */
  commitIndex: number
  readonly lost: LostEntries
  readonly #options: LogOptions
  readonly #writer: SegmentWriter
  readonly #queue: StorageQueue
  readonly #preallocator: Preallocator
  readonly #repairer: Repairer
  readonly #fileNames: FileNames
  #shortage: Error | null = null
  #listener: LogListener | null = null
  #released: number
  /** Entries up to this index were handed to the index file. */
  #indexed: number
  /** The last write that the listener was told of, which may be only in the journal. */
  #reportedSeq = -1
  readonly #watermark: WatermarkSaver
  #failure: Error | null = null
  #newestSegment: Segment
  readonly #trims = new Mutex()

  constructor(options: LogOptions, parts: LogParts) {
    super(options, parts)
    this.#options = options
    this.#newestSegment = parts.segments.last()
    this.syncedIndex = this.lastIndex
    this.#indexed = this.lastIndex
    this.commitIndex = Math.max(parts.recovery.commit, this.hardState.start.index)
    this.#released = this.hardState.start.index
    this.committedPosition = this.index.locations.endAt(this.commitIndex)
    const { clock, flushMode, flushIntervalMs } = options
    const { segments, journal, acknowledged } = parts
    this.#writer = new SegmentWriter(segments, clock, flushMode, this.endPosition)
    this.#queue = new StorageQueue(
      { clock, writer: this.#writer, journal, acknowledged, flushMode, flushIntervalMs },
      {
        written: done => this.#written(done),
        journaled: done => this.#report(done),
        synced: index => this.#synced(index),
        short: shortage => this.#onShortage(shortage),
        failed: (operation, error) => this.fail(operation, error),
        progressed: () => this.#progressed(),
        beforeWrite: () =>
          this.files.configurations.dirty ? this.files.configurations.save() : null,
        beforeTruncate: operation => this.#beforeTruncate(operation)
      }
    )
    const watermarkMs = options.watermarkIntervalMs ?? LOG_DEFAULTS.watermarkIntervalMs
    this.#watermark = new WatermarkSaver(options.clock, parts.hardState, watermarkMs)
    this.#repairer = new Repairer(this, options.clock, options.logger)
    this.#fileNames = new FileNames(this, parts, options.logger)
    this.lost = new LostEntries(this, this.#repairer)
    this.#preallocator = new Preallocator(
      { ...LOG_DEFAULTS.prepare, ...options.prepare },
      parts.segments,
      options.clock,
      options.logger,
      () => this.endPosition,
      options.flushMode === 'sync'
    )
    parts.units.onFailure = error => this.fail('write', error)
    parts.units.onWritten = () => this.#evict()
    parts.hardState.onFailure = error => this.fail('hardState', error)
    this.#preallocator.wake()
  }

  /** Bytes of appended entries whose write has not returned. */
  get queuedBytes(): number {
    return this.#queue.queuedBytes
  }

  /** The error for which writes of the log or of its index wait; null if they do not. */
  get shortage(): Error | null {
    return this.#shortage ?? this.units.writeError
  }

  /**
   * Fails the log (R-D8) if its hard state or its last segment was deleted, moved or replaced. The
   * missing entries of an older segment count as damaged. Rejects with the disk's error.
   */
  async checkFiles(): Promise<void> {
    if (!this.isClosed) await this.#fileNames.check()
  }

  /** Must be called once, before anything else. */
  listen(listener: LogListener): void {
    this.#listener = listener
  }

  /**
   * Resolves once the hard state is on disk. Waiting saves are merged into one write. Rejects
   * after a failure (R-D8), and if the patch lowers the term or changes the vote of a term.
   */
  async saveHardState(patch: HardStatePatch): Promise<void> {
    this.assertWritable()
    assertKeepsVote(this.hardState, patch)
    await this.files.hardState.update({ ...patch, commit: this.#commitOnDisk })
  }

  /**
   * Saves the boot id, because the node is neither recovering nor damaged any more. Rejects while
   * there are blocking faults.
   */
  async markIntact(): Promise<void> {
    this.assertWritable()
    if (this.faults.firstBlocking !== null) {
      throw new LogError(
        'LMQ_LOG_REPAIR',
        `${this.faults.size} entries are damaged, the first is ${this.faults.first?.index}`
      )
    }
    await this.files.hardState.update({ recovering: false, bootId: this.#options.bootId })
  }

  /**
   * Appends entries, which must continue the log; throws if index, position or CRC chain do not.
   * They enter the tail cache immediately, and are written in one batch with all queued entries
   * once the previous write has returned. A leader's stay in the page cache, for consumers that
   * lag.
   */
  append(entries: readonly Entry[], writeSeq: number, isLeader = false): void {
    this.assertWritable()
    this.segmentFiles.cachesAppends = isLeader
    this.files.configurations.beforeEntries()
    const { segmentBytes } = this.#options
    for (const entry of entries) {
      assertContinuesLog(entry, this, segmentBytes)
      const { index, term, position, bytes } = entry
      const headerCrc = entryHeaderCrc(bytes)
      this.tail.push(entry)
      this.index.complete(index, term, position, bytes.length, headerCrc)
      this.lastIndex = index
      this.lastTerm = term
      this.lastHeaderCrc = headerCrc
      this.lastTimeMs = entry.timeMs
      this.endPosition = position + bytes.length
      if (entry.kind === EntryKind.configuration)
        this.files.configurations.add(storedConfiguration(entry), this.commitIndex)
    }
    if (entries.length > 0) this.#queue.write(entries, writeSeq)
  }

  /**
   * Removes the entries from `fromIndex` on: from memory immediately, from disk in queue order
   * (R-L5). With `dropsUnverified` some may have been acknowledged: the hard state first records
   * that the node is recovering (R-D6), and their configurations are kept. `truncation` is passed
   * if the index was already truncated. Throws for committed or released entries.
   */
  truncate(
    fromIndex: number,
    writeSeq: number,
    dropsUnverified = false,
    truncation: Truncation | null = null
  ): void {
    this.assertWritable()
    if (fromIndex <= this.commitIndex || fromIndex > this.lastIndex) {
      // R-L4: committed entries are never truncated.
      throw new Error(
        `the log cannot be truncated from ${fromIndex}: it is committed up to ${this.commitIndex} and ends with ${this.lastIndex}`
      )
    }
    const { lastTerm, lastHeaderCrc, end, positions } =
      truncation ?? this.index.truncateFrom(fromIndex)
    const lastIndex = fromIndex - 1
    this.tail.truncate(fromIndex)
    if (!dropsUnverified) this.files.configurations.truncate(fromIndex)
    this.reader.evictFrom(positions[0])
    this.waits.changed()
    this.truncations += 1
    // `lastTimeMs` stays, because time never goes backwards.
    this.lastIndex = lastIndex
    this.lastTerm = lastTerm
    this.lastHeaderCrc = lastHeaderCrc
    this.endPosition = end
    this.writtenIndex = Math.min(this.writtenIndex, lastIndex)
    this.syncedIndex = Math.min(this.syncedIndex, lastIndex)
    this.#indexed = Math.min(this.#indexed, lastIndex)
    this.#queue.truncate({
      kind: 'cut',
      fromIndex,
      writeSeq,
      lastTerm,
      end,
      positions,
      forgets: dropsUnverified
    })
  }

  /**
   * Highest index that may be stored as committed. The hard state can be written ahead of the data
   * (R-D1), while entries that a truncation is about to replace are still on disk: after a restart
   * a higher index would make them count as committed.
   */
  get #commitOnDisk(): number {
    return Math.min(this.commitIndex, this.writtenIndex)
  }

  /** Raises the commit index, which is saved periodically and bounds `truncate`. */
  commitTo(index: number): void {
    if (index > this.lastIndex) {
      throw new Error(`commit index ${index} is beyond the last entry ${this.lastIndex}`)
    }
    if (index <= this.commitIndex) return
    this.commitIndex = index
    this.committedPosition = this.index.locations.endAt(index)
    this.index.locations.evictBefore(index)
    this.#watermark.moved(this.syncedIndex, this.#commitOnDisk)
  }

  /** Entries up to `index` were applied and may leave the tail cache. */
  release(index: number): void {
    if (index > this.commitIndex) {
      throw new Error(`entry ${index} is released, committed is ${this.commitIndex}`)
    }
    if (index <= this.#released) return
    this.#released = index
    this.#evict()
  }

  /**
   * Writes a damaged entry back in place and syncs it. Rejects with RepairError if the bytes are
   * not that entry.
   */
  writeRepair(index: number, bytes: Buffer): Promise<void> {
    return this.#repairer.write(index, bytes)
  }

  /**
   * Removes whole segments below `position`, where entry `index` begins. Saves the new start first.
   */
  trimPrefix(index: number, position: number): Promise<void> {
    return this.#trims.run(() => this.#trim(index, position))
  }

  async #trim(index: number, position: number): Promise<void> {
    this.assertWritable()
    if (index <= this.firstIndex) return
    const keep = this.segmentFiles.at(position)
    if (keep === null || keep.firstPosition !== position || keep.firstIndex !== index) {
      throw new Error(`no segment begins with entry ${index} at ${position}`)
    }
    if (index - 1 > this.#released) {
      throw new Error(`entry ${index - 1} cannot be trimmed: released is ${this.#released}`)
    }
    // Only its term shows that a configuration was truncated, and a trim removes the terms (R-M3).
    await this.files.configurations.drop(
      ({ index: at, term }) =>
        at >= this.firstIndex && at < index && term !== 0 && (this.termAt(at) ?? term) !== term
    )
    const headerCrc = (await this.headerCrcAt(index - 1)) ?? 0
    const term = this.termAt(index - 1) ?? 0
    await this.files.hardState.update({
      start: { index: index - 1, term, headerCrc, position },
      commit: this.#commitOnDisk
    })
    this.#listener?.trimmed?.(index)
    this.index.trimTo(index)
    this.tail.trim(index)
    this.reader.evictFrom()
    this.waits.changed()
    await this.segmentFiles.dropBelow(position, path => this.#preallocator.recycleOrDelete(path))
    await this.units.trimBefore(index)
  }

  /** Whether trimmed segments still take space: they are deleted gradually. */
  get isFreeing(): boolean {
    return this.#preallocator.isFreeing
  }

  statistics(): LogStatistics {
    const { writes, syncs, bytesWritten, entriesWritten } = this.#writer
    return {
      writes: writes.summary(),
      syncs: syncs.summary(),
      hardStateSaves: this.files.hardState.latency.summary(),
      bytesWritten,
      entriesWritten,
      cachedBytes: this.tail.bytes,
      cachedEntries: this.tail.entries
    }
  }

  /**
   * Returns the duration of the last write or sync, or the age of the oldest running one if that is
   * longer (R-D9).
   */
  latencyMs(): number {
    const { writes, syncs } = this.#writer
    const { latency: saves } = this.files.hardState
    // A sync that began after a slow operation had ended is the newer evidence.
    const sinceMs = Math.max(syncs.lastStartMs, saves.lastStartMs)
    return Math.max(writes.currentMs(sinceMs), syncs.currentMs(sinceMs), saves.currentMs(sinceMs))
  }

  /** Like `latencyMs` for operators: a single slow operation counts only if it takes seconds. */
  sustainedLatencyMs(): number {
    const { writes, syncs } = this.#writer
    const currentMs = this.latencyMs()
    const hungMs = currentMs >= HUNG_MS ? currentMs : 0
    return Math.floor(Math.max(writes.sustainedMs, syncs.sustainedMs, hungMs))
  }

  /**
   * Waits for pending writes and closes the log. With `orderly`, syncs it and saves the watermark
   * and, if the log is intact, the clean flag.
   */
  async close(options: { orderly: boolean }): Promise<void> {
    if (this.isClosed) return
    // Each step below may wait for a save. Without the last one, the next start is as after a kill.
    this.files.hardState.retriesShortage = false
    const orderly = options.orderly && this.#failure === null
    if (orderly) await this.#queue.drain()
    this.isClosed = true
    this.#queue.stop()
    this.#watermark.stop()
    this.waits.close()
    this.untrack?.()
    await this.#queue.idle()
    await Promise.all([this.#repairer.idle(), this.#trims.settled(), this.#preallocator.stop()])
    try {
      if (orderly && this.#failure === null) await this.#saveOrderly()
    } catch (error) {
      // R-D8: unwritten data may have been dropped from the page cache.
      this.#options.logger.error('LMQ1026: Unclean stop: the disk failed', {
        error: (error as Error).message
      })
      // It may be on the same failed disk.
      await this.files.hardState.update({ bootId: '' }).catch(() => {})
    } finally {
      await closeFiles(this.files)
    }
  }

  async #saveOrderly(): Promise<void> {
    await this.#queue.syncNow()
    await this.units.flush().catch(error => {
      this.#options.logger.warn(
        'LMQ1027: Could not write the index; the next start will rebuild it',
        {
          error: String(error)
        }
      )
    })
    await this.units.sync()
    const everything = this.syncedIndex === this.lastIndex
    const isIntact = this.faults.firstBlocking === null && !this.hardState.recovering
    await this.files.hardState.update({
      watermark: this.syncedIndex,
      commit: this.#commitOnDisk,
      clean: everything && isIntact
    })
  }

  #written(done: WriteDone): void {
    // A truncation may have shortened the write after it was issued.
    if (done.lastIndex > this.writtenIndex) {
      this.writtenIndex = done.lastIndex
      this.#watermark.moved(this.syncedIndex, this.#commitOnDisk)
    }
    for (let index = this.#indexed + 1; index <= done.lastIndex; index++) {
      this.units.add(index, unitOf(this.tail.entry(index)!))
      this.#indexed = index
    }
    this.#report(done)
  }

  #report(done: WriteDone): void {
    if (done.writeSeq <= this.#reportedSeq) return
    this.#reportedSeq = done.writeSeq
    this.#listener?.written(done)
  }

  #synced(index: number): void {
    // Otherwise the watermark would count entries that were truncated during their sync.
    if (index > this.writtenIndex)
      throw new Error(`invariant violated: synced entry ${index} is written`)
    if (index > this.syncedIndex) this.syncedIndex = index
    this.#watermark.moved(this.syncedIndex, this.#commitOnDisk)
    this.#listener?.synced?.(this.syncedIndex)
  }

  async #beforeTruncate(operation: TruncateOperation): Promise<void> {
    // A repair that began before the truncation must not restore its entry afterwards.
    await this.#repairer.idle()
    await this.#watermark.beforeTruncate(operation.fromIndex, operation.forgets)
    await this.units.zeroFrom(operation.fromIndex)
  }

  #progressed(): void {
    const newest = this.segmentFiles.last()
    if (newest !== this.#newestSegment) {
      this.#newestSegment = newest
      // Otherwise a power loss could make the next start read whole segments to rebuild lost units.
      this.units.sync().catch(error => this.units.onFailure(error as Error))
    }
    this.#evict()
    this.#preallocator.wake()
  }

  #evict(): void {
    // `writtenIndex` may still count units of truncated entries whose replacements are not indexed
    // yet.
    const indexed = Math.min(this.units.writtenIndex, this.#indexed)
    this.tail.evict(Math.min(this.#released, indexed))
    if (this.tail.shrink(Math.min(this.commitIndex, indexed), this.#released))
      this.index.locations.setRecentFrom(this.tail.first)
  }

  #onShortage(shortage: Error | null): void {
    this.#shortage = shortage
    reportShortage(shortage, this.#options.logger)
    this.#listener?.diskFull(shortage !== null)
  }

  /** Records a fault, as if a read had found it. */
  damaged(fault: Fault): void {
    if (!this.faults.has(fault.index - 1))
      this.#options.logger.error('LMQ1028: Found a damaged entry', { ...fault })
    this.#listener?.damaged(fault)
    this.index.addFault(fault)
  }

  /** Called by the repairer. */
  repaired(location: EntryLocation, prevCrc: number): void {
    this.#listener?.repaired?.(location.index)
    this.index.markRepaired(location, prevCrc)
    this.waits.changed()
  }

  /**
   * R-D8: stops all writing, and makes the next start distrust pages that are only in the cache.
   */
  fail(operation: 'write' | 'sync' | 'hardState' | 'cut', error: Error): void {
    if (this.#failure !== null || this.isClosed) return
    this.#failure = error
    this.#watermark.stop()
    this.#queue.stop()
    this.#options.logger.error('LMQ1029: Disk failed: the log accepts no more writes', {
      operation,
      error: error.message
    })
    // It may be on the same failed disk.
    this.files.hardState.update({ bootId: '' }).catch(() => {})
    this.#listener?.failed(operation, error)
  }

  /** Throws if the log is closed or has failed. */
  assertWritable(): void {
    this.assertOpen()
    if (this.#failure !== null) throw new LogFailedError(this.#failure)
  }
}
