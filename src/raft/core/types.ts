/**
 * Events that the consensus core consumes, and effects that it requests. messages.ts defines the
 * messages between nodes, options.ts the initial state. docs/internals/raft-design.md explains the
 * rules named R-….
 */

import type { Fault } from './faults.ts'
import type { Truncation } from './logIndex.ts'
import type {
  AppendResult,
  Configuration,
  EntryKind,
  EntrySummary,
  HelloFacts,
  Member,
  Message,
  NodeId,
  Rank,
  RejectCode,
  SnapshotFacts,
  Uid
} from './messages.ts'

export type { Fault } from './faults.ts'
export * from './messages.ts'
export * from './options.ts'

export type Event =
  /**
   * Exactly once, as the first event, after the log was verified and synced and the new incarnation
   * saved (R-E1, R-R1).
   */
  | { readonly kind: 'start' }
  /** `count` >= 1 periods of `tickMs` have passed. After a stall the driver reports 2 at most. */
  | { readonly kind: 'tick'; readonly count: number }
  /**
   * `entries` are the summaries of the entries after an append or a repair reply, in order; else
   * empty.
   */
  | {
      readonly kind: 'receive'
      readonly from: NodeId
      readonly message: Message
      readonly entries: readonly EntrySummary[]
    }
  /**
   * A sealed batch is waiting. `sizeBytes` includes the header. Results in `appendOwn` or
   * `proposalRefused` within the same step.
   */
  | {
      readonly kind: 'propose'
      readonly entryKind: 1 | 2
      readonly sizeBytes: number
      readonly token: number
    }
  /** All appends and truncations up to `writeSeq` are durable under the flush mode. */
  | { readonly kind: 'storageDone'; readonly writeSeq: number }
  /** The damaged entry that `rewrite` named is repaired and durable. */
  | { readonly kind: 'repaired'; readonly index: number }
  /** All hard states up to `seq` are durable. */
  | { readonly kind: 'hardStateSaved'; readonly seq: number }
  /** A write or fsync failed permanently (R-D8; a full disk does not count). The node stops. */
  | { readonly kind: 'storageFailed'; readonly reason: string }
  /**
   * The disk's latency changed: the duration of its last write or fsync, or the age of the running
   * one if that is longer, in whole ms. A leader acts on it with the next tick (R-D9).
   */
  | { readonly kind: 'storageLatency'; readonly ms: number }
  /**
   * Part of a frame has arrived since the last tick: of a reply if this node leads, otherwise of a
   * request (R-E15).
   */
  | { readonly kind: 'contact'; readonly peer: NodeId }
  | {
      readonly kind: 'diskPressure'
      readonly level: DiskLevel
      readonly freePermille: number
      /**
       * Position to which this node's log would have to be trimmed to free enough disk space;
       * absent if it has enough.
       */
      readonly trimTo?: number
    }
  /** This node's rank has changed. */
  | { readonly kind: 'rank'; readonly rank: Rank }
  /**
   * The outgoing connection is established and the peer accepted our Hello. Also after each
   * reconnect.
   */
  | { readonly kind: 'linkUp'; readonly peer: NodeId; readonly hello: HelloFacts }
  | { readonly kind: 'linkDown'; readonly peer: NodeId }
  /**
   * A peer connected and sent a Hello. Unless the effects contain `refuseHello`, respond with
   * `hello()` and serve it.
   */
  | { readonly kind: 'hello'; readonly peer: NodeId; readonly hello: HelloFacts }
  /** A peer rejected our Hello. */
  | {
      readonly kind: 'helloRejected'
      readonly peer: NodeId
      readonly code: number
      readonly remark: string
    }
  /** The peer's process is dead: two reconnects, 20 ms apart, were refused. */
  | { readonly kind: 'peerGone'; readonly peer: NodeId }
  /**
   * The verified entries that `readEntries` requested, starting at `firstIndex`, one per element of
   * `sizesBytes`. Empty if they could not be read.
   */
  | {
      readonly kind: 'entriesRead'
      readonly peer: NodeId
      readonly requestId: number
      readonly firstIndex: number
      readonly sizesBytes: readonly number[]
    }
  /**
   * The state machine has applied everything up to `index`; `lagBytes` of committed entries still
   * wait.
   */
  | { readonly kind: 'applied'; readonly index: number; readonly lagBytes: number }
  /**
   * One event for all reads of an event loop tick. Results in `readReady` or `readFailed` with the
   * same id, possibly later.
   */
  | { readonly kind: 'readIndex'; readonly id: number }
  /** `target` is null for the best peer. Results in `transferEnded`. */
  | { readonly kind: 'transfer'; readonly target: NodeId | null }
  /**
   * Results in `membershipEnded` with the same id: immediately if rejected, otherwise when
   * committed.
   */
  | {
      readonly kind: 'changeMembership'
      readonly requestId: number
      readonly change: MembershipChange
    }
  /**
   * An operator declares these voters permanently lost, so R-D6w does not wait for them. Applies
   * until there is a leader.
   */
  | { readonly kind: 'forceRecover'; readonly without: readonly NodeId[] }
  /** A peer remembers that this disk has acknowledged this committed entry (R-D16). */
  | { readonly kind: 'acknowledgedBefore'; readonly index: number; readonly term: number }
  /** A read found these entries damaged. */
  | { readonly kind: 'damaged'; readonly faults: readonly Fault[] }
  /**
   * Result of `offerSnapshot`: this snapshot may be offered. The driver keeps its files for a
   * while.
   */
  | { readonly kind: 'snapshotReady'; readonly peer: NodeId; readonly snapshot: SnapshotFacts }
  /** Result of `offerSnapshot`: not possible now. The core retries later. */
  | { readonly kind: 'snapshotFailed'; readonly peer: NodeId; readonly reason: string }
  /**
   * Result of `installSnapshot`: the copy is complete, verified and on disk. It is not in effect
   * yet.
   */
  | { readonly kind: 'snapshotCopied'; readonly snapshot: SnapshotFacts }
  /** Result of `installSnapshot`: the copy cannot be completed. */
  | { readonly kind: 'snapshotAbandoned'; readonly snapshotId: string; readonly reason: string }
  /**
   * The log now starts at `firstIndex`. Only committed and applied entries are trimmed, in whole
   * segments.
   */
  | { readonly kind: 'trimmed'; readonly firstIndex: number }
  | { readonly kind: 'stop' }

/**
 * Changes that an operator may request. The leader promotes learners and readmits wiped nodes
 * automatically (R-M4, R-M6).
 */
export type MembershipChange =
  /**
   * A node that requests to join becomes a learner, and a voter once it has caught up. null selects
   * the address that it advertises, and priority 0.
   */
  | {
      readonly op: 'add'
      readonly id: NodeId
      readonly raftAddress: string | null
      readonly priority: number | null
    }
  | { readonly op: 'remove'; readonly id: NodeId }
  /** null leaves the value unchanged. */
  | {
      readonly op: 'update'
      readonly id: NodeId
      readonly raftAddress: string | null
      readonly priority: number | null
    }

/**
 * - notLeader, notReady, transferring, diskFull: nothing was done; try again later.
 * - pending: the previous change is not committed yet (R-M1).
 * - notAsked: no node with that id has requested to join recently.
 * - isMember, unknownMember, tooMany, lastVoter: self-explanatory.
 * - isLeader: it transfers leadership now, and the next leader may remove it (R-M5).
 * - majorityLost: the voters that respond would not be a majority of the remaining ones.
 * - lost: leadership ended before the change was committed; it may still be.
 */
export type MembershipRejection =
  | 'notLeader'
  | 'notReady'
  | 'transferring'
  | 'diskFull'
  | 'pending'
  | 'notAsked'
  | 'isMember'
  | 'unknownMember'
  | 'tooMany'
  | 'isLeader'
  | 'lastVoter'
  | 'majorityLost'
  | 'lost'

/**
 * This node's membership in its group. `waiting`: it belongs to none yet. `removed`: it no longer
 * does, and serves no clients.
 */
export type Membership = 'voter' | 'learner' | 'waiting' | 'removed'

export type RoleName = 'follower' | 'preCandidate' | 'candidate' | 'leader' | 'stopped'

export type ProposalRejection =
  'notLeader' | 'notReady' | 'transferring' | 'busy' | 'diskFull' | 'tooLarge'

/**
 * Each effect may be executed immediately, in order: the core itself holds back whatever must wait
 * for a disk. The driver need not track any of them, except the write queue.
 */
export type Effect =
  /**
   * Bypasses all data writes, in a separate file (R-D1). Results in `hardStateSaved` after its
   * fdatasync.
   */
  | {
      readonly kind: 'saveHardState'
      readonly seq: number
      readonly term: number
      readonly vote: NodeId | null
      readonly founders: readonly Member[] | null
      readonly clusterId: string
    }
  /**
   * Seal, cache and write the entry that was proposed with `token` (0 for the core's own no-op or
   * configuration).
   */
  | {
      readonly kind: 'appendOwn'
      readonly writeSeq: number
      readonly index: number
      readonly term: number
      readonly positionBytes: number
      readonly sizeBytes: number
      readonly entryKind: EntryKind
      readonly token: number
      readonly configuration: Configuration | null
      /** Acknowledged entries may be missing before this one (R-F1). */
      readonly isFork: boolean
    }
  /** Cache and write entries `firstIndex … lastIndex` of those that came with this event. */
  | {
      readonly kind: 'appendReceived'
      readonly writeSeq: number
      readonly firstIndex: number
      readonly lastIndex: number
    }
  /**
   * Remove `fromIndex` and everything after it from disk and memory, through the write queue
   * (R-L5). With `forgets`, some of it may have been acknowledged, so the hard state must first
   * record that the node is recovering (R-D6).
   */
  | ({ readonly kind: 'cut'; readonly writeSeq: number; readonly forgets: boolean } & Truncation)
  /**
   * Overwrite the damaged entry `index` in place with the one that came with this event. Results in
   * `repaired`, independently of other writes.
   */
  | { readonly kind: 'rewrite'; readonly writeSeq: number; readonly index: number }
  /**
   * Requests (append, vote, timeoutNow, repair) use our connection, replies the peer's. Without a
   * connection they are dropped. `mayWait` marks an append that contains only a commit index: it
   * may be delayed briefly, and dropped if another append follows.
   */
  | {
      readonly kind: 'send'
      readonly to: NodeId
      readonly message: Message
      readonly mayWait: boolean
    }
  /**
   * Read entries from `firstIndex` on, at least one, up to `maxBytes` or `lastIndex`. One request
   * per peer; throttled.
   */
  | {
      readonly kind: 'readEntries'
      readonly peer: NodeId
      readonly requestId: number
      readonly firstIndex: number
      readonly lastIndex: number
      readonly maxBytes: number
    }
  /** Apply everything up to `index`: it is committed and intact here. */
  | { readonly kind: 'committed'; readonly index: number }
  /**
   * `ready`: this leader has committed and applied an entry of its own (R-E9). When leadership
   * ends, the outcome of all pending proposals is unknown.
   */
  | {
      readonly kind: 'roleChanged'
      readonly role: RoleName
      readonly term: number
      readonly leaderId: NodeId | null
      readonly ready: boolean
    }
  | {
      readonly kind: 'proposalRefused'
      readonly token: number
      readonly reason: ProposalRejection
      readonly leaderId: NodeId | null
    }
  /** The read may be served once `index` is applied. */
  | { readonly kind: 'readReady'; readonly id: number; readonly index: number }
  | {
      readonly kind: 'readFailed'
      readonly id: number
      readonly reason: 'notLeader' | 'busy'
      readonly leaderId: NodeId | null
    }
  | { readonly kind: 'transferBegan' }
  | {
      readonly kind: 'transferEnded'
      readonly target: NodeId | null
      readonly ok: boolean
      readonly reason: string
    }
  /** `refusal` is null if the change was made. `text` explains what happened or what to do. */
  | {
      readonly kind: 'membershipEnded'
      readonly requestId: number
      readonly refusal: MembershipRejection | null
      readonly text: string
      readonly leaderId: NodeId | null
    }
  /** The current configuration changed or was committed, or this node's membership changed. */
  | { readonly kind: 'configurationChanged' }
  /** Reject that Hello with the code, and close the connection. */
  | {
      readonly kind: 'refuseHello'
      readonly peer: NodeId
      readonly code: RejectCode
      readonly remark: string
    }
  /**
   * Read the local entry and send the reply: `have` if its header has this CRC, else `leaders` if
   * `asLeader`, else `none`.
   */
  | {
      readonly kind: 'serveRepair'
      readonly to: NodeId
      readonly index: number
      /** -1 if the requester does not know it. */
      readonly headerCrc: number
      readonly asLeader: boolean
      readonly term: number
      readonly prevTerm: number
    }
  /**
   * This peer needs trimmed entries: prepare a snapshot or reuse one. Results in `snapshotReady` or
   * `snapshotFailed`.
   */
  | { readonly kind: 'offerSnapshot'; readonly peer: NodeId }
  /**
   * Fetch or resume the snapshot whose manifest came with this event. The old log stays in effect
   * meanwhile (R-S).
   */
  | {
      readonly kind: 'installSnapshot'
      readonly from: NodeId
      readonly snapshot: SnapshotFacts
    }
  /** The copy is no longer needed: remove it. */
  | { readonly kind: 'dropSnapshot'; readonly snapshotId: string }
  /**
   * The copy replaces the log: close the log, persist a hard state that names the copy, and reopen
   * everything. Entries of the old log after the snapshot's last entry are kept if the old log
   * contains that entry. The core has stopped.
   */
  | { readonly kind: 'switchLog'; readonly snapshot: SnapshotFacts }
  /** Save that the node is recovering, so that a restart does not end that (R-D16). */
  | { readonly kind: 'saveRecovering' }
  /** The node is neither recovering nor damaged any more: save the machine's boot id (R-D6). */
  | { readonly kind: 'whole' }
  /** A line for the operator's log. */
  | { readonly kind: 'report'; readonly level: 'info' | 'warn' | 'error'; readonly text: string }
  /**
   * The node has stopped and accepts no more events. With `storage`, clear the boot id before
   * closing (R-D8).
   */
  | { readonly kind: 'fatal'; readonly reason: string; readonly storage: boolean }

/**
 * `ok`: everything is accepted. `reject`: only commands. `freeing`: a follower accepts nothing
 * until it has applied and trimmed what it has (R-S4). `full`: the reserve is used up, and nothing
 * is accepted.
 */
export type DiskLevel = 'ok' | 'reject' | 'freeing' | 'full'

/** The leader's view of a peer, for status pages. */
export interface PeerStatus {
  readonly id: NodeId
  readonly uid: Uid
  readonly voter: boolean
  readonly state: 'down' | 'probe' | 'replicate' | 'snapshot'
  readonly matchIndex: number
  readonly nextIndex: number
  /** As `matchIndex`, but lower if it has found a damaged entry since. */
  readonly intactIndex: number
  readonly lacksState: boolean
  /** Why the last snapshot for it failed; null if none has since it last acknowledged an entry. */
  readonly snapshotProblem: string | null
  readonly inFlightBytes: number
  readonly active: boolean
  readonly applied: number
  readonly freePermille: number
  readonly trimTo: number
  /** Latency of its disk, by its last report. */
  readonly syncMs: number
  readonly rank: Rank
  readonly result: AppendResult
}
