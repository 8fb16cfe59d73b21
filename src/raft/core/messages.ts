/**
 * Messages between the nodes of a group, as the core sees them. Field names are those of the
 * protobuf tables in `raft/wire`.
 *
 * Node ids are the short names of the configuration ("n0"). A uid is the random identity of one
 * data directory in lower-case hex; it is compared, never parsed. Indexes start at 1, 0 means
 * "none". Terms start at 1.
 */

export type NodeId = string
export type Uid = string

/** Kind byte of an entry (log format). */
export const EntryKind = { messages: 1, commands: 2, configuration: 3, noop: 4 } as const
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind]

export const ENTRY_HEADER_BYTES = 64

export type MemberRole = 'voter' | 'learner'

/** A member of the group, identified by (id, uid). The core only passes the addresses on. */
export interface Member {
  readonly id: NodeId
  readonly uid: Uid
  readonly role: MemberRole
  readonly raftAddress: string
  readonly brokerAddress: string
  /**
   * The voter with the highest priority above 0 is the preferred leader. A learner below 0 never
   * becomes a voter.
   */
  readonly priority: number
}

/**
 * Body of a configuration entry (kind 3). A group's first one contains the bootstrap members and
 * the cluster id (R-D7). An id occurs twice only while a wiped node rejoins: its old uid as a
 * voter, its new one as a learner (R-M6).
 */
export interface Configuration {
  readonly version: number
  /** Hex; '' if none has been generated yet. */
  readonly clusterId: string
  readonly members: readonly Member[]
}

/**
 * The core's view of an entry that came from a peer. The driver keeps the bytes and has checked
 * both CRCs.
 */
export interface EntrySummary {
  readonly index: number
  readonly term: number
  /** Position of the header in the log, in bytes; equal on all replicas. */
  readonly positionBytes: number
  /** Header and body, in bytes. */
  readonly sizeBytes: number
  readonly headerCrc: number
  /** `headerCrc` of the entry before. */
  readonly prevCrc: number
  readonly kind: EntryKind
  /** Decoded body when `kind` is configuration, else null. */
  readonly configuration: Configuration | null
}

/**
 * Entries `prevIndex + 1 … prevIndex + count`. The driver attaches their bytes when it sends, and
 * passes their summaries with the event when it receives. `count` is 0 in heartbeats, probes and
 * commit notices.
 */
export interface AppendMessage {
  readonly type: 'append'
  readonly term: number
  readonly leaderId: NodeId
  readonly prevIndex: number
  readonly prevTerm: number
  readonly commit: number
  readonly count: number
  readonly payloadBytes: number
  /** Highest read round that a reply to this message confirms (R-E9). */
  readonly readSeq: number
  /** First index that the leader still has. */
  readonly logStart: number
  /** Numbers the appends of this leader to this peer; never restarts while the process lives. */
  readonly streamSeq: number
  /**
   * Incarnation of the receiver that the leader knew. A late append may reach the receiver's next
   * process (R-D6).
   */
  readonly toIncarnation: number
  readonly toUid: Uid
  /** Whether the leader's rank is `unfit`. */
  readonly unfit: boolean
}

export const AppendResult = {
  ok: 0,
  conflict: 1,
  diskFull: 2,
  recovering: 3,
  corrupt: 4,
  busy: 5
} as const
export type AppendResult = (typeof AppendResult)[keyof typeof AppendResult]

/**
 * How well a node would serve as leader, by the judgement of its state machine. Raft does not know
 * why. It is the sum of one of `unknown`, `fit` and `unfit` (R-E12), and perhaps `limited` (R-H8),
 * which weighs less.
 */
export type Rank = number
export const Rank = { unknown: 0, fit: 1, unfit: 2, limited: 4 } as const

/** Returns whether the rank includes this part. */
export function ranks({ rank }: { readonly rank: Rank }, part: Rank): boolean {
  return (rank & part) !== 0
}

/** The state machine's words for its ranks, for log lines and errors. */
export interface RankReasons {
  /** Why this node is unfit, and why it is limited. */
  readonly unfit: string
  readonly limited: string
  /** Returns why a transfer to an unfit node is refused. */
  refusal(id: NodeId): string
}

export interface AppendReplyMessage {
  readonly type: 'appendReply'
  readonly term: number
  readonly nodeId: NodeId
  readonly result: AppendResult
  /** Highest index that is equal to the leader's log and durable here under the flush mode. */
  readonly match: number
  /** Highest index that is equal to the leader's log, durable or not. */
  readonly received: number
  /**
   * Entries up to this index are not in flight any more. Differs from `match` if entries are
   * damaged.
   */
  readonly settled: number
  readonly hintIndex: number
  readonly hintTerm: number
  readonly readSeq: number
  readonly lastIndex: number
  readonly logStart: number
  readonly applied: number
  readonly freePermille: number
  /**
   * Position to which the sender's log would have to be trimmed to free enough disk space; 0 if it
   * has enough.
   */
  readonly trimTo: number
  /** Latency of the sender's disk, as in the event `storageLatency`. */
  readonly syncMs: number
  readonly rank: Rank
  /** `streamSeq` of the newest append that this reply covers. */
  readonly streamSeq: number
  readonly incarnation: number
  readonly nodeUid: Uid
}

/**
 * A follower's heartbeat while it cannot reply, because an append is still arriving or its hard
 * state is being saved (R-E15). It acknowledges nothing.
 */
export interface KeepAliveMessage {
  readonly type: 'keepAlive'
  readonly term: number
  readonly syncMs: number
}

export interface VoteMessage {
  readonly type: 'vote'
  /** The proposed term if this is a pre-vote. */
  readonly term: number
  readonly candidateId: NodeId
  readonly candidateUid: Uid
  readonly lastIndex: number
  readonly lastTerm: number
  readonly pre: boolean
  /**
   * Set in a leadership transfer: the voter grants its vote even if it has an active leader (R-E4).
   */
  readonly force: boolean
  /** Whether the frame is padded beyond any MTU (R-E16). */
  readonly padded: boolean
}

export const VoteReason = {
  none: 0,
  olderTerm: 1,
  votedForAnother: 2,
  notUpToDate: 3,
  hasLeader: 4,
  recovering: 5,
  notBootstrapped: 6,
  unknownCandidate: 7,
  stopped: 8
} as const
export type VoteReason = (typeof VoteReason)[keyof typeof VoteReason]

export interface VoteReplyMessage {
  readonly type: 'voteReply'
  /** The proposed term if a pre-vote is granted, else the voter's own. */
  readonly term: number
  readonly voterId: NodeId
  readonly granted: boolean
  readonly pre: boolean
  readonly reason: VoteReason
  /** The voter's active leader, which may be itself; '' if none. */
  readonly leaderId: NodeId
  readonly voterUid: Uid
  /** In a granted vote: the candidate may lack entries that the voter has acknowledged (R-F1). */
  readonly recovering: boolean
  readonly damaged: boolean
  /** Last entry before the first fault that no peer could repair (R-D6w). */
  readonly intactIndex: number
  readonly intactTerm: number
  /** Entry of the voter's newest configuration (R-D6x); 0 if unknown. */
  readonly configurationIndex: number
  readonly configurationTerm: number
}

export interface TimeoutNowMessage {
  readonly type: 'timeoutNow'
  readonly term: number
  readonly leaderId: NodeId
  readonly lastIndex: number
  /** Whether the cause is the leader's storage (R-D9), so that its term counts as failed. */
  readonly degraded: boolean
  /** The degraded part is the leader's link (R-T4). */
  readonly congested: boolean
}

/**
 * Requests the entry whose header has this CRC. `headerCrc` is -1 if unknown; then only the leader
 * can supply it.
 */
export interface RepairMessage {
  readonly type: 'repair'
  readonly index: number
  /** 0 if unknown. */
  readonly term: number
  readonly headerCrc: number
}

export const RepairResult = { have: 0, none: 1, leaders: 2 } as const
export type RepairResult = (typeof RepairResult)[keyof typeof RepairResult]

/**
 * The entry follows if `answer` is `have` or `leaders`; the driver passes its summary with the
 * event.
 */
export interface RepairReplyMessage {
  readonly type: 'repairReply'
  readonly index: number
  readonly answer: RepairResult
  /** The sender's current term. */
  readonly term: number
  /** Term of the sender's entry before it. */
  readonly prevTerm: number
}

/** A committed entry together with the state up to it: the content of a snapshot (R-S). */
export interface SnapshotFacts {
  /** Identifies the manifest and the files that belong to it. */
  readonly snapshotId: string
  /** Last entry in the snapshot; its state includes this entry. */
  readonly index: number
  readonly indexTerm: number
  /**
   * Header CRC of that entry. Through the chain of CRCs it identifies the whole log up to there.
   */
  readonly headerCrc: number
}

/**
 * Offers a snapshot to a peer whose next entries are trimmed here. The driver attaches the
 * manifest.
 */
export interface SnapshotOfferMessage extends SnapshotFacts {
  readonly type: 'snapshotOffer'
  readonly term: number
  readonly leaderId: NodeId
}

/**
 * With `ok`, the sender has everything up to the offered entry and continues with appends.
 * Otherwise it abandoned the snapshot, and `remark` states why.
 */
export interface SnapshotDoneMessage {
  readonly type: 'snapshotDone'
  readonly snapshotId: string
  readonly ok: boolean
  readonly remark: string
}

export type Message =
  | AppendMessage
  | AppendReplyMessage
  | KeepAliveMessage
  | VoteMessage
  | VoteReplyMessage
  | TimeoutNowMessage
  | RepairMessage
  | RepairReplyMessage
  | SnapshotOfferMessage
  | SnapshotDoneMessage

/** The fields of a Hello or HelloReply that matter to the core. */
export interface HelloFacts {
  readonly nodeId: NodeId
  readonly nodeUid: Uid
  /** '' until the first configuration is committed. */
  readonly clusterId: string
  readonly incarnation: number
  readonly term: number
  readonly lastIndex: number
  readonly lastTerm: number
  readonly logStart: number
  /** No entry and no cluster id (R-D7). */
  readonly empty: boolean
  readonly recovering: boolean
  /** Version of the sender's current configuration; 0 if it has none. */
  readonly configurationVersion: number
  /** Role by the sender's own configuration. Only a voter has made promises to the group (R-M6). */
  readonly memberRole: MemberRole | 'none'
  /** Where peers reach the sender, by its own configuration file. */
  readonly raftAddress: string
  readonly brokerAddress: string
}

/** `refuseCode` of a HelloReply. */
export const RejectCode = {
  none: 0,
  clusterId: 1,
  unknownMember: 2,
  /** A known id with another uid: a wiped disk, or a copied configuration (R-D7, R-M6). */
  otherUid: 3,
  self: 4,
  /** A committed configuration at least as new as the sender's own no longer lists it. */
  removed: 5
} as const
export type RejectCode = (typeof RejectCode)[keyof typeof RejectCode]
