/** The store's hook for `src/tiered`, which is loaded only if the broker has a bucket. */
import type { Entry, SavedState } from '../raft/index.ts'
import type { OlderRange } from './backfill/olderMessages.ts'
import type { Checkpoints } from './checkpoint/checkpoint.ts'
import type { StoreContext } from './context.ts'
import type { FeatureLevel } from './featureLevel.ts'
import type { BucketReader, WholeLogHost } from './read/wholeLog.ts'
import type { CommandResult } from './state/types.ts'
import type { Command } from './tables/commands.ts'

export interface TieredHost
  extends Omit<StoreContext, 'state' | 'tables'>,
    Omit<WholeLogHost, 'bucket' | 'moved' | 'movedRepair' | 'unindexed'> {
  readonly checkpoints: Checkpoints
  readonly featureLevel: FeatureLevel
  /**
   * Like `WritableStore.execute`, but rejects with NotLeaderError unless this is Raft term `term`.
   */
  execute(command: Command, term: number): Promise<CommandResult>
  saveState(path: string): Promise<SavedState>
  /** Returns the reason why the last step of the backfill failed; null if it did not. */
  indexProblem(): string | null
}

/** The status of tiered storage on this member. */
export interface TieredStatus {
  /** Time since the uploads were last caught up, ms; 0 unless this member is the leader. */
  readonly behindMs: number
  /** Reasons for persistent failures; null while the task succeeds. */
  readonly uploadProblem: string | null
  readonly removalProblem: string | null
  readonly indexProblem: string | null
  /** The reason why a read failed in the last minute; null if none did. */
  readonly readProblem: string | null
  /**
   * The reason why the object store failed the probe; null if it passed or is still being probed.
   */
  readonly probeProblem: string | null
  /** Describes the stored objects that the leader has found missing or damaged; null if none. */
  readonly lostObjects: string | null
  /** Totals since the store was opened, by kind of request. */
  readonly requests: ReadonlyMap<string, RequestCounts>
}

export interface RequestCounts {
  done: number
  failed: number
  bytes: number
}

export interface TrimVerdict {
  /** Position up to which the objects were just read back and found intact. */
  readonly intactUntil: number
  /** Position of the first segment with a missing or damaged object; infinite if none is known. */
  readonly lostFrom: number
  /** Whether the bucket fails, or is too slow to wait for. */
  readonly isStalled: boolean
}

/** Reads uploaded segments back before they are deleted locally (R-H2). */
export interface TrimVerifier {
  /** Resolves within seconds. Longer work continues, and counts for the next call. */
  verify(from: number, until: number): Promise<TrimVerdict>
}

export interface TieredStore {
  readonly reader: BucketReader
  readonly status: TieredStatus
  readonly verifier: TrimVerifier
  /** Yields the bucket's entries in [from, to) of one segment. Rejects if it may have more. */
  copies(from: number, to: number): AsyncGenerator<Entry, void>
  /** Returns the last range of the bucket that begins before a position, or null. */
  rangeBefore(before: number): OlderRange | null
  start(): void
  /** Resolves when it no longer uses the store. */
  stop(): Promise<void>
}

/** Called for each opening of the store. */
export type OpenTieredStore = (host: TieredHost) => TieredStore
