/**
 * Data types of the module's public interface: options, proposals, status. The work is done in
 * node/.
 */

import type {
  DiskSpace,
  Logger,
  Platform,
  SpanRead,
  SpanResult,
  TlsSettings
} from '../platform/index.ts'
import type { Rank, RankReasons, Timings } from './core/index.ts'
import type {
  Entry,
  EntryKind,
  LostEntries,
  Manifest,
  MovedListing,
  SegmentInfo,
  VerifiedRange
} from './log/index.ts'
import type {
  ChangeResult,
  MembershipChange,
  RaftStatus,
  Replication,
  TermPosition
} from './status.ts'
import type { FileRange } from './wire/index.ts'

export * from './status.ts'

/**
 * An entry in preparation. `bytes` reserves ENTRY_HEADER_BYTES before the body, so that the write
 * and the frames to the followers need no copy. After `take()` it belongs to the log.
 */
export interface Proposal {
  readonly kind: typeof EntryKind.messages | typeof EntryKind.commands
  /** 16 bits, written to the header as they are. */
  readonly flags: number
  readonly count: number
  readonly bytes: Buffer
  /**
   * Called once, before the CRCs are computed, to fill in what depends on position and time.
   * `bodyPosition` is the entry's position + ENTRY_HEADER_BYTES.
   */
  seal(bodyPosition: number, timeMs: number): void
  /**
   * Called once, right after `seal`, when the entry is in the leader's log, which holds the block
   * of its bytes from then on. The entry may still be lost: `apply` reports commits.
   */
  appended(index: number, term: number): void
}

/** Source of the leader's entries. Polled only while this node is the leader and ready (R-E9). */
export interface ProposalSource {
  /**
   * Returns what was collected so far as one entry, or null. Called again until null or the budget
   * is used. Usually 1 MiB at most; an entry larger than `entryBytesMax(segmentBytes)` stops the
   * node. `atOnce`: do not linger for a larger entry.
   */
  take(atOnce?: boolean): Proposal | null
}

/**
 * The state machine on top of the log. `apply` and `roleChanged` are synchronous; if they throw,
 * the node stops, because its state would diverge.
 */
export interface StateMachine {
  /**
   * Applies committed entries: each once, in order, on every replica, from `appliedIndex + 1` on,
   * including kinds 3 and 4. The array and the entries' bytes may be reused after the call.
   */
  apply(entries: readonly Entry[]): void
  /** Role, leader or readiness changed. Discard speculative state when `ready` turns false. */
  roleChanged(status: RaftStatus): void
  /**
   * Writes the whole state, as of one applied and durable entry, to the file `path`, for a member
   * whose log ends before this one's begins. Without it the node cannot provide snapshots. Entries
   * are applied meanwhile. With `isUrgent`, any state from the log's start on will do.
   */
  saveState?(path: string, isUrgent?: boolean): Promise<SavedState>
  /**
   * Returns true if applied entries must reach the disk first. Polled between batches when there is
   * a backlog; never delays a live log.
   */
  mustWait?(): boolean
  /**
   * Returns this node's rank. A leader transfers leadership to a follower with a better one (R-E12,
   * R-H8). Polled with each tick.
   */
  rank?(): Rank
  /** Returns true while an applied entry's trim has not freed its space yet (R-S4). */
  isTrimming?(): boolean
  /** Resolves to the disk space that discarding the state would free (R-S2). */
  derivedBytes?(): Promise<number>
  /** Replies of other members were handled: `copies` may have changed. */
  repliesHandled?(): void
}

/**
 * The files in the node's directory `moved`, which the state machine writes before it trims their
 * segments (R-S5).
 */
export interface MovedFileSource {
  /** Describes the files that end at or before a position. Rejects with the disk's error. */
  list(position: number): Promise<MovedListing>
  /**
   * Resolves to at least one byte of the part; to null if the file is missing, damaged, or not the
   * requested one.
   */
  read(part: MovedPart): Promise<Chunk | null>
  /** Reads a whole file, so that its damage becomes known. */
  verify(name: string): Promise<void>
  /** Resolves once no file will be created or replaced any more, until the node is reopened. */
  freeze(): Promise<void>
}

export interface MovedPart {
  readonly name: string
  readonly offset: number
  readonly length: number
  /** As in `CopiedFile`. Default: any file of this name. */
  readonly crc?: number
  /** Whether a file that is known to be damaged is read too. Default false. */
  readonly mayBeDamaged?: boolean
}

export interface Chunk {
  readonly bytes: Buffer
  /** Size of the whole file if it has moved messages; otherwise 0. */
  readonly fileBytes: number
}

/** `gone`: the peer does not have these bytes. */
export type FetchedChunk = Chunk | 'gone' | 'noReply'

export interface SavedState {
  /** Last entry in the state. */
  readonly index: number
  readonly bytes: number
  /** CRC-32 of the file. */
  readonly crc: number
}

/** Timings of the core and of connections, in ms (docs/internals/raft-design.md, Timing). */
export interface RaftTimings extends Timings {
  /** Shortest delay before reconnecting. Default 20. */
  readonly reconnectMinMs: number
  /** Longest delay before reconnecting. Default 500. */
  readonly reconnectMaxMs: number
  /**
   * Applies to the connection, and again to the reply to the Hello; both grow for a slow peer.
   * Default: the election timeout, at least 1000.
   */
  readonly connectTimeoutMs: number
}

export interface RaftPeer {
  /** As in `dLegerPeers`: n0, n1, … */
  id: string
  host: string
  port: number
}

export interface RaftOptions {
  platform: Platform
  logger: Logger
  /** `dLegerGroup`. Nodes of other groups are rejected. */
  group: string
  selfId: string
  /** All members, including this node. A single one makes a group of one. */
  peers: readonly RaftPeer[]
  /**
   * `slave`: never bootstraps a group, but waits to be added to one. `master`: bootstraps a group
   * of one, which others may join; starts without its port if that is in use and it has no other
   * voter. Default: a member of the group that `peers` lists.
   */
  part?: 'master' | 'slave'
  /** Directory for log, index and hard state. */
  directory: string
  /** `mappedFileSizeCommitLog`, bytes. */
  segmentBytes: number
  /** Returns the text that the other members get as `PeerStatus.settings`. Called each second. */
  settings?: () => string
  /**
   * `raftSecret`: members prove to each other that they know it, or else `previous`. Unless it is
   * required, a peer without it is left to `guard`.
   */
  secret?: { readonly text: string; readonly previous?: string; readonly isRequired: boolean }
  /** Default: anybody may connect, as far as `secret` and `tls` allow it. */
  guard?: PeerGuard
  /** `raftTls…`: TLS between members, with certificates on both sides. Default: none. */
  tls?: TlsSettings
  flushMode: 'sync' | 'async'
  /** `flushIntervalCommitLog`, ms. For ASYNC_FLUSH only. */
  flushIntervalMs: number
  /**
   * `warmMapedFileEnable`: segments are filled with zeros before use, whatever the load. Default
   * false.
   */
  warmSegments?: boolean
  /** Bytes of zeros ahead of the log and in the spare, without `warmSegments`. Default 64 MiB. */
  zerosAheadBytes?: number
  preferredLeaderId: string | null
  rankReasons?: RankReasons
  /** Address for clients, advertised to the other members. */
  brokerAddress: string
  /** Returns the current `brokerAddress`, and the address that members prefer to it. */
  addresses?: () => { readonly brokerAddress: string; readonly internalAddress: string }
  /** Address on which this node's port is opened; undefined for all. */
  listenHost?: string | undefined
  /** Last entry in the state machine's saved state. */
  appliedIndex: number
  /** Later than `appliedIndex` if the entries up to here are replayed only for indexes. */
  stateIndex?: number
  /** The replay may skip lost entries up to here (R-D14). Default: `appliedIndex`. */
  skippableIndex?: number
  /** Bytes of the newest entries that are kept in memory. */
  tailCacheBytes: number
  /** Bytes of older entries that are kept in memory after a read. Default: by the budget. */
  readCacheBytes?: number
  /** Position at which a new log begins, for simulations; the same on all members. Default 0. */
  firstPosition?: number
  /**
   * Returns the disk usage ratio above which only commands are accepted. Called at every check.
   * Default 0.9.
   */
  diskRejectRatio?: (diskBytes: number) => number
  /** `raftElectionTimeoutMillis`, from which all timings are derived. Default 1000. */
  electionTimeoutMs?: number
  /** Replaces single timings, for tests. */
  timings?: Partial<RaftTimings>
  /**
   * Total rate at which this node sends snapshots; a quarter of it while commits are slow. Default
   * 64 MiB.
   */
  snapshotBytesPerSecond?: number
  /** Default: the node keeps nothing of the segments that it has trimmed. */
  movedSource?: MovedFileSource
  /**
   * The node has closed itself because a snapshot replaces its log (R-S): load the state that
   * `pendingInstall` names, or discard the state if `finishDiscard` says so (R-S2), then open the
   * node again.
   */
  onInstall?: () => void
  /**
   * The node has stopped permanently: disk failure, broken invariant or rejected identity. `reason`
   * explains it.
   */
  onFatal?: (reason: string) => void
}

/** Reads the log by position. Only bytes before `committedPosition` are final. */
export interface LogReader {
  readonly lost: Pick<LostEntries, keyof LostEntries>
  /** First position in the log. */
  readonly startPosition: number
  /** Index of the first entry. */
  readonly firstIndex: number
  /** End of the last committed entry. */
  readonly committedPosition: number
  /** End of the last entry, committed or not. */
  readonly endPosition: number
  /** Start of the tail cache: `peek` finds everything after it, the files have all before it. */
  readonly cachedPosition: number
  /** See `RaftLog.shortage`. */
  readonly shortage?: Error | null
  /** See `RaftLog.checkFiles`. */
  checkFiles?(): Promise<void>
  /**
   * Returns a view of bytes inside one entry; null if they are not in memory. With `hold`, the
   * caller must release the view's block in `platform.blocks`. Without, the bytes stay valid for as
   * long as they are referenced.
   */
  peek(position: number, length: number, hold?: boolean): Buffer | null
  /**
   * Reads from memory or disk and verifies the whole entry's CRC. Rejects if the position is
   * trimmed or damaged.
   */
  read(position: number, length: number, hold?: boolean): Promise<Buffer>
  /**
   * Reads from the file of the segment at this position, verified by the caller's checksums instead
   * of the entries'. Reports no damage. Rejects if the segment is trimmed.
   */
  readSpans(segmentPosition: number, read: SpanRead): Promise<SpanResult>
  /** Loads up to 1 MiB of a segment into the page cache. Never rejects. */
  prefetch(position: number, length: number): Promise<void>
  /** Resolves to the CRC that identifies the log up to an entry; null if it is not known. */
  headerCrcAt(index: number): Promise<number | null>
  /**
   * Returns the result of one of these reads. If it hits a damaged entry, waits up to `timeoutMs`
   * for the repair.
   */
  awaitingRepair<T>(read: () => Promise<T>, timeoutMs: number): Promise<T>
  /** Returns the index of the entry at `position`, committed or not. Rejects like `read`. */
  indexAt(position: number): Promise<number>
  /**
   * Returns entries from `fromIndex` on, committed or not: as many as fit into `maxBytes`, at least
   * one, none after the last. Rejects like `read`.
   */
  readEntries(fromIndex: number, maxBytes: number): Promise<readonly Entry[]>
}

export interface StopOptions {
  /** Whether to transfer leadership first (R-T). Default true. */
  transfer?: boolean
  /** Timeout for pending commits and the transfer, in ms. */
  graceMs?: number
}

/** Operations for an operator. */
export interface GroupAdmin {
  /**
   * Returns the last durable index of each connected non-voting member, in descending order; null
   * if there are other voters, which are counted before an entry is committed. Leader only.
   */
  copies(): readonly number[] | null
  /** Adds a peer to connect to, or changes its address. Without effect on the configuration. */
  addPeer(peer: RaftPeer): void
  /**
   * Transfers leadership to this member, or to the best one if null. Returns the outcome with a
   * reason.
   */
  handOver(targetId: string | null): Promise<{ readonly ok: boolean; readonly reason: string }>
  /**
   * Changes the members; leader only. Resolves when the change is committed, or rejected with what
   * to do.
   */
  changeMembership(change: MembershipChange): Promise<ChangeResult>
  /**
   * Sends entries and commits to all followers without delay for a second (R-R3), because clients
   * may read there.
   */
  expediteCommitNotices(): void
  /** Whether this node follows a leader whose rank is `unfit`. */
  readonly leaderUnfit: boolean
  /** Excludes permanently lost voters from the next recovery after a power loss (R-D6w). */
  forceRecover(withoutIds: readonly string[]): ChangeResult
  replication(): Promise<Replication>
  /** Resolves to the start of each term; the first one starts where the log does. */
  termPositions(): Promise<readonly TermPosition[]>
}

export interface RaftNode extends GroupAdmin {
  /** Listens, connects to the peers and starts the timers. Rejects if the port is not available. */
  start(): Promise<void>
  /** Signals that proposals are waiting. Cheap enough to call for each message. */
  wake(): void
  status(): RaftStatus
  /** Whether this node is the leader and accepts proposals; same as `status().ready` but cheap. */
  readonly ready: boolean
  /**
   * Whether a leadership transfer is in progress. If it succeeds, proposals made in the meantime
   * are dropped.
   */
  readonly isHandingOver: boolean
  readonly term: number
  readonly leaderId: string | null
  /** As in `status`, which is too expensive for each forwarded request. */
  readonly leaderBrokerAddress: string | null
  /**
   * False if the disk of this node or those of most others have no space for messages. Sends must
   * then be rejected; commands continue.
   */
  readonly hasDiskSpace: boolean
  /**
   * Reports the free space, for callers that check it more often than the node does. `trimTo` is
   * the position to which the log would have to be trimmed to free enough space, or 0 if there is
   * enough. The leader learns it (`PeerStatus.trimTo`).
   */
  spaceSeen(space: DiskSpace, trimTo: number): void
  /**
   * Returns the log time in ms: the time that an entry would get now. For durations, because no
   * wall clock affects it.
   */
  timeMs(): number
  /**
   * Returns the time of day according to a majority of the voters' clocks, ms since 1970. Use it
   * for wall-clock times; it jumps in either direction when they do.
   */
  wallMs(): number
  /**
   * Resolves to an index that a majority confirmed and this node has applied. Rejects with
   * NotLeaderError.
   */
  readIndex(): Promise<number>
  /** Resolves to true once another node leads. */
  transferLeadership(targetId?: string): Promise<boolean>
  readonly log: LogReader
  /** The log is synced here up to this index, so derived state may be saved up to it (R-D5). */
  readonly durableIndex: number
  readonly commitIndex: number
  readonly appliedIndex: number
  /**
   * Removes whole segments below `position`, the first byte of entry `index`. Requires a saved
   * state that includes everything before.
   */
  trimPrefix(index: number, position: number): Promise<void>
  /** Whether trimmed segments still take space: they are deleted gradually. */
  readonly isFreeing: boolean
  segments(): readonly SegmentInfo[]
  /**
   * First byte that a snapshot for a member still needs; infinite if there is none. If the log is
   * trimmed beyond it, that member must start again.
   */
  readonly snapshotFloor: number
  /**
   * Creates a snapshot with everything applied before the call, and returns its encoded manifest.
   * It is kept until the next one, or until it has not been read for a minute. Rejects with an
   * explanation if this node cannot provide one.
   */
  snapshotForBackup(): Promise<Buffer>
  /**
   * Reads up to 1 MiB of a snapshot's file, at the rate of `snapshotBytesPerSecond`. Resolves to
   * null if the snapshot is no longer kept. Rejects if too many reads wait.
   */
  readForBackup(range: FileRange): Promise<Buffer | null>
  /**
   * Reads up to 1 MiB of a peer's file of moved messages (R-S6), at the rate of its snapshots.
   * Gives up after about 10 s, or when this node stops. Absent if the node has no peers.
   */
  fetchMoved?(peerId: string, part: Omit<MovedPart, 'crc'>): Promise<FetchedChunk>
  /**
   * Describes the log up to a state that the caller has saved and copies itself. Does not block
   * trimming, and lists no files of moved messages. Rejects with an explanation if the log cannot
   * be described.
   */
  manifestOf(snapshotId: string, state: SavedState): Promise<Manifest>
  /**
   * Reads about `maxBytes` of entries from `fromIndex` on, and their index units, from the disk
   * itself. Damage is repaired as if a reader had found it.
   */
  verify(fromIndex: number, maxBytes: number): Promise<VerifiedRange>
  stop(options?: StopOptions): Promise<void>
}

/** The call requires the leader, and this node is not the leader. Retry at `leaderId`. */
export class NotLeaderError extends Error {
  override readonly name = 'NotLeaderError'
  readonly leaderId: string | null
  constructor(leaderId: string | null) {
    super(leaderId === null ? 'no leader is known' : `the leader is ${leaderId}`)
    this.leaderId = leaderId
  }
}

type RaftStartReason =
  'options' | 'appliedBeyondLog' | 'stateBehindLog' | 'otherNode' | 'ofSlave' | 'ofSingle'

/**
 * The node does not start. The message says what to do.
 * - options: they contradict each other.
 * - appliedBeyondLog: the state is ahead of the log; discard it and rebuild it with `appliedIndex`
 *   0.
 * - stateBehindLog: entries that the state lacks were trimmed, and no other member can have it.
 * - otherNode: the directory belongs to another member.
 * - ofSlave: the directory is a slave's, and this node is a master. `makeNewGroup` gives it to
 *   the master.
 * - ofSingle: the directory is that of a single broker with another id. `makeNewGroup` renames it.
 */
export class RaftStartError extends Error {
  override readonly name = 'RaftStartError'
  readonly reason: RaftStartReason
  constructor(reason: RaftStartReason, message: string) {
    super(message)
    this.reason = reason
  }
}

/** A peer at the end of a handshake, in either direction. */
export interface ConnectingPeer {
  readonly id: string
  /** Identifies its disk. Like `id`, it is only a claim unless `isProven`. */
  readonly uid: string
  /** Its IP address. */
  readonly address: string
  /** Whether it has proved a secret that this node has too. */
  readonly isProven: boolean
}

/** Decides who may connect to a node, by what its application knows. Each handshake asks it. */
export interface PeerGuard {
  /** Returns the keys that prove membership at this IP address; with null, at any address. */
  keys(address: string | null): readonly string[]
  /** Returns why the peer is rejected, for the logs of both sides; null to admit it. */
  rejection(peer: ConnectingPeer): string | null
}
