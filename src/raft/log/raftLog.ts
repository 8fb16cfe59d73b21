import type { SpanRead, SpanResult } from '../../platform/index.ts'
import type { Fault, Faults, LogIndex, Truncation } from '../core/index.ts'
import type { Entry } from './entry.ts'
import type { KnownConfigurations } from './metadata/configurations.ts'
import type { LostEntries } from './repair/lostEntries.ts'
import type { SnapshotAccess } from './snapshots/shipping.ts'
import type {
  HardState,
  HardStatePatch,
  LogStatistics,
  Recovery,
  SegmentInfo,
  VerifiedRange,
  WriteDone
} from './types.ts'

/** Events of the log. Never called from inside `append` or `truncate`. */
export interface LogListener {
  /**
   * The entries may be acknowledged and counted: they are on disk with SYNC_FLUSH, in the page
   * cache with ASYNC_FLUSH. A truncation is reported with its writeSeq and the index before it.
   */
  written(done: WriteDone): void
  /**
   * The log is on disk up to `index`, regardless of the flush mode (R-D5). May decrease after a
   * truncation.
   */
  synced(index: number): void
  /** R-D8: the log accepts no more writes and must be closed. Called once. */
  failed(operation: 'write' | 'sync' | 'hardState' | 'cut', error: Error): void
  /**
   * A write failed for lack of space and is retried until there is some; then this is called with
   * false.
   */
  diskFull(full: boolean): void
  /** A read found a damaged entry. */
  damaged(fault: Fault): void
  /** `writeRepair` has written this entry. */
  repaired?(index: number): void
  /** The log starts with `firstIndex` from now on. */
  trimmed?(firstIndex: number): void
}

/** The on-disk log, with a single writer. */
export interface RaftLog {
  readonly recovery: Recovery
  readonly hardState: HardState
  /** Configuration entries found at the start. Later ones are not added. */
  readonly known: KnownConfigurations
  /** Updated by the core that runs on this log or, without one, by the log itself. */
  readonly index: LogIndex
  /** Damaged entries found at the start or by reads since. */
  readonly faults: Faults

  /**
   * An empty log has index 0, term 0, position `start.position` and CRC 0. `append` and `truncate`
   * change these immediately. `index` may be ahead until the core's last step has been executed.
   */
  readonly lastIndex: number
  readonly lastTerm: number
  readonly lastHeaderCrc: number
  readonly lastTimeMs: number
  /**
   * End of the last entry. The next one begins at `positionAfter(endPosition, size, segmentBytes)`.
   */
  readonly endPosition: number
  /** Index of the first entry in the log, or of the next one if it is empty. */
  readonly firstIndex: number
  readonly startPosition: number
  readonly commitIndex: number
  /** End of the last committed entry. */
  readonly committedPosition: number
  /** Last entry that the segments have, durable under the flush mode. */
  readonly writtenIndex: number
  /** Last entry that was synced (R-D5). */
  readonly syncedIndex: number

  /** Must be called once, before anything else. */
  listen(listener: LogListener): void

  /**
   * Resolves once the hard state is on disk. Waiting saves are merged into one write. Rejects
   * after a failure (R-D8), and if the patch lowers the term or changes the vote of a term.
   */
  saveHardState(patch: HardStatePatch): Promise<void>
  /**
   * Saves the boot id, because the node is neither recovering nor damaged any more. Rejects while
   * there are blocking faults.
   */
  markIntact(): Promise<void>

  /**
   * Appends entries, which must continue the log; throws if index, position or CRC chain do not.
   * They enter the tail cache immediately, and are written in one batch with all queued entries
   * once the previous write has returned. A leader's stay in the page cache, for consumers that
   * lag.
   */
  append(entries: readonly Entry[], writeSeq: number, isLeader?: boolean): void
  /**
   * Removes the entries from `fromIndex` on: from memory immediately, from disk in queue order
   * (R-L5). With `dropsUnverified` some may have been acknowledged: the hard state first records
   * that the node is recovering (R-D6), and their configurations are kept. `truncation` is passed
   * if the index was already truncated. Throws for committed or released entries.
   */
  truncate(
    fromIndex: number,
    writeSeq: number,
    dropsUnverified?: boolean,
    truncation?: Truncation
  ): void
  /** Bytes of appended entries whose write has not returned. */
  readonly queuedBytes: number

  /** Raises the commit index, which is saved periodically and bounds `truncate`. */
  commitTo(index: number): void
  /** Entries up to `index` were applied and may leave the tail cache. */
  release(index: number): void

  /**
   * Returns an entry from the tail cache, or null. Its bytes are valid until the current call
   * returns, unless their block is held.
   */
  entryAt(index: number): Entry | null
  /**
   * Returns entries from `fromIndex` on that fit into `maxBytes`, at least one; null if the first
   * is not in memory. Their bytes are valid as with `entryAt`.
   */
  recentEntries(fromIndex: number, maxBytes: number): Entry[] | null
  /**
   * Reads entries from memory or disk and verifies their CRCs. Empty beyond the last entry; ends
   * before a fault. Rejects with DamagedEntryError if `fromIndex` itself is damaged, with
   * TrimmedError below the first entry.
   */
  readEntries(fromIndex: number, maxBytes: number): Promise<Entry[]>
  /**
   * Returns the term of an entry or of the one before the log's start; 0 outside of the log, null
   * for a damaged entry of unknown term.
   */
  termAt(index: number): number | null
  /** Resolves to null if the entry is not in the log or its CRC is unknown. */
  headerCrcAt(index: number): Promise<number | null>

  /** See LogReader. */
  peek(position: number, lengthBytes: number, hold?: boolean): Buffer | null
  /** Reads from memory or disk and verifies the whole entry's CRC. Rejects like `readEntries`. */
  read(position: number, lengthBytes: number, hold?: boolean): Promise<Buffer>
  /** See LogReader. */
  readSpans(segmentPosition: number, read: SpanRead): Promise<SpanResult>
  /** See LogReader. */
  prefetch(position: number, length: number): Promise<void>
  /** See LogReader. */
  readonly cachedPosition: number
  /** See LogReader. */
  awaitingRepair<T>(read: () => Promise<T>, timeoutMs: number): Promise<T>

  /** Resolves to the index of the entry at `position`. Rejects like `readEntries`. */
  indexAt(position: number): Promise<number>
  /**
   * See RaftNode.verify. Covers written entries only, and not the first ones of a log that is being
   * trimmed.
   */
  verify(
    fromIndex: number,
    maxBytes: number,
    visit?: (entries: readonly Entry[]) => void
  ): Promise<VerifiedRange>
  /**
   * Fails the log (R-D8) if its hard state or its last segment was deleted, moved or replaced. The
   * missing entries of an older segment count as damaged. Rejects with the disk's error.
   */
  checkFiles(): Promise<void>
  /** The error for which writes of the log or of its index wait; null if they do not. */
  readonly shortage: Error | null

  /**
   * Writes a damaged entry back in place and syncs it. Rejects with RepairError if the bytes are
   * not that entry.
   */
  writeRepair(index: number, bytes: Buffer): Promise<void>

  /**
   * Removes whole segments below `position`, where entry `index` begins. Saves the new start first.
   */
  trimPrefix(index: number, position: number): Promise<void>
  /** Whether trimmed segments still take space: they are deleted gradually. */
  readonly isFreeing: boolean
  segments(): SegmentInfo[]
  readonly lost: LostEntries
  /** Records a fault, as if a read had found it. */
  damaged(fault: Fault): void
  /** For snapshots. */
  readonly shipping: SnapshotAccess
  statistics(): LogStatistics
  /**
   * Returns the duration of the last write or sync, or the age of the oldest running one if that is
   * longer (R-D9).
   */
  latencyMs(): number
  /** Like `latencyMs` for operators: a single slow operation counts only if it takes seconds. */
  sustainedLatencyMs(): number

  /**
   * Waits for pending writes and closes the log. With `orderly`, syncs it and saves the watermark
   * and, if the log is intact, the clean flag.
   */
  close(options: { orderly: boolean }): Promise<void>
}
