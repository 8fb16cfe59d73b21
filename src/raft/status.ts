/** Status of a node and its group, as its broker, tools and metrics see it. */

import type { Membership, RoleName } from './core/index.ts'

export type { Membership, MembershipChange } from './core/index.ts'

/** A snapshot that is being sent or received. */
export interface SnapshotProgress {
  readonly direction: 'sending' | 'receiving'
  readonly peerId: string
  readonly snapshotId: string
  /** Last entry in the snapshot. */
  readonly index: number
  readonly doneBytes: number
  readonly totalBytes: number
}

/** Progress of a member that cannot take part in commits yet, or lacks its state. */
export interface CatchUpStatus {
  /** The part of its greatest lag that it has made up, 0 to 99. */
  readonly percent: number
  /** Bytes of the log that it lacks; null if unknown. */
  readonly remainingBytes: number | null
  /** Estimate by its recent speed and the log's growth; null unless the lag shrinks. */
  readonly remainingMs: number | null
  /** Why its last snapshot failed, if the lag does not shrink; otherwise null. */
  readonly problem: string | null
}

/**
 * A member of the current configuration. Listed twice while a wiped node rejoins: old disk and new
 * (R-M6).
 */
export interface MemberStatus {
  readonly id: string
  readonly uid: string
  readonly role: 'voter' | 'learner'
  /** host:port for the traffic between members. */
  readonly raftAddress: string
  /** The member's advertised client address; '' if unknown. */
  readonly brokerAddress: string
  /** The voter with the highest priority above 0 is the preferred leader. */
  readonly priority: number
  /** Whether this node is connected to it; true for this node itself. */
  readonly connected: boolean
  /**
   * Highest durable index there, and the number of entries that it is behind. Known to the leader
   * only, else 0.
   */
  readonly matchIndex: number
  readonly lagEntries: number
  /** null if it keeps up or is disconnected. Known to the leader, and to each node about itself. */
  readonly catchUp: CatchUpStatus | null
  /**
   * Whether it responded to the leader within the last election timeout; false if this node is not
   * the leader.
   */
  readonly active: boolean
  /**
   * Whether its disk has no space for messages. Known to the leader, and to each node about itself.
   */
  readonly diskFull: boolean
  /** Whether it gets no entries because it cannot write them. Known to the leader only. */
  readonly paused: boolean
  /** Whether its rank is `unfit`. Known to the leader, and to each node about itself. */
  readonly unfit: boolean
  /** How far its wall clock is ahead of the group's time of day, ms; null if unknown. */
  readonly clockAheadMs: number | null
  /**
   * Duration of its disk's current or recent operation, ms; 0 if it is idle. Known to the leader,
   * and to each node about itself, else null.
   */
  readonly syncMs: number | null
  /**
   * Median of the last round trips to it, including the wait behind entries, ms; null for this node
   * and without a connection.
   */
  readonly roundTripMs: number | null
  /** Time for which it gets no leadership from this node because its terms failed (R-T3), ms. */
  readonly backoffMs: number
  /**
   * Why one side rejects the connection, such as a wrong certificate; null if it is connected or
   * unreachable.
   */
  readonly problem: string | null
}

/** `refusal` is null if the change was made. `text` is a sentence for the operator. */
export interface ChangeResult {
  readonly refusal: string | null
  readonly text: string
  readonly leaderId: string | null
}

/**
 * A follower that is connected to the leader. Positions are bytes of the log; null if unknown or no
 * longer in this log.
 */
export interface FollowerProgress {
  readonly member: MemberStatus
  /** End of the entries known to be durable there. */
  readonly durablePosition: number | null
  /** End of the entries that were sent. */
  readonly sentPosition: number | null
  /** Everything sent in the last whole second. */
  readonly sentBytesInSecond: number
}

/** Replication of the log, as this node sees it. */
export interface Replication {
  /** End of this node's log, including uncommitted entries. */
  readonly endPosition: number
  readonly leads: boolean
  /** Known to the leader only. */
  readonly followers: readonly FollowerProgress[]
  /** Bytes that the leader sent here in the last whole second; 0 if this node leads. */
  readonly receivedBytesInSecond: number
  /**
   * Wall-clock time of the leader's last ping (one per second); 0 if it is not connected or this
   * node is the leader.
   */
  readonly leaderPingedMs: number
}

/** Start of a term in the log. */
export interface TermPosition {
  readonly term: number
  readonly position: number
}

export interface PeerStatus {
  readonly id: string
  /** Whether this node's stream to it is connected. */
  readonly connected: boolean
  /** As in `MemberStatus`, also before the group's first start. */
  readonly problem: string | null
  /** Highest index known to be durable there; 0 if unknown or this node does not lead. */
  readonly matchIndex: number
  /**
   * Whether it responded within the last election timeout; false if this node is not the leader.
   */
  readonly active: boolean
  /**
   * Position to which its log would have to be trimmed to free enough disk space; 0 if it has
   * enough or this node is not the leader.
   */
  readonly trimTo: number
  /** On the leader: the free part of its disk, but at least 100 while it accepts messages. */
  readonly freePermille: number
  readonly voter: boolean
  /** See `MemberStatus`. */
  readonly paused: boolean
  /** Size of its disk, by its latest Hello or pong; 0 if unknown. */
  readonly diskBytes: number
  /** Limit of its memory share `state`, by its latest Hello; 0 if unknown. */
  readonly stateBytes: number
  /** Its `RaftOptions.settings`, by its latest pong; '' if unknown. */
  readonly settings: string
  /** Address from its Hello; null before that. */
  readonly brokerAddress: string | null
  /** `Capability` bits of its version, by its latest Hello; null before that. */
  readonly capabilities: number | null
}

/** Counters since the start of the node. Sums in ms, sizes in bytes. */
export interface RaftCounters {
  readonly entriesWritten: number
  readonly writtenBytes: number
  readonly writes: number
  /** With SYNC_FLUSH a write and its sync are one operation, counted in both. */
  readonly syncs: number
  readonly syncMsSum: number
  /** Own entries that were committed, and their times from append to commit. */
  readonly commits: number
  readonly commitMsSum: number
  /** Number of elections in which this node was a candidate. */
  readonly elections: number
}

/** Counters of a node that has done nothing yet. */
export const NO_COUNTERS: RaftCounters = {
  entriesWritten: 0,
  writtenBytes: 0,
  writes: 0,
  syncs: 0,
  syncMsSum: 0,
  commits: 0,
  commitMsSum: 0,
  elections: 0
}

export interface RaftStatus {
  readonly group: string
  /**
   * Random id that the group got when it was bootstrapped or restored; '' if this node knows none.
   */
  readonly logId: string
  readonly selfId: string
  readonly term: number
  readonly role: RoleName
  /**
   * Whether this node is the leader and accepts proposals: an entry of its own is committed and
   * applied (R-E9).
   */
  readonly ready: boolean
  readonly leaderId: string | null
  /** Address from the leader's Hello, or this node's if it is the leader; null if unknown. */
  readonly leaderBrokerAddress: string | null
  /** The election timeout in effect: the configured one, or more while contact is erratic, ms. */
  readonly electionTimeoutMs: number
  /** Duration of this node's syncs, ignoring a single slow one unless it hangs, ms. */
  readonly sustainedSyncMs: number
  /** Why there is no leader, in words; null if there is one, or if this node knows no group. */
  readonly leaderless: string | null
  readonly commitIndex: number
  /** Number of committed entries that this follower lacks, according to its leader; otherwise 0. */
  readonly behind: number
  /** The commit index that this follower's leader has announced; otherwise 0. */
  readonly leaderCommit: number
  readonly lastIndex: number
  readonly appliedIndex: number
  readonly durableIndex: number
  /**
   * Why this node does not campaign yet, after a power loss or damage (R-D6, R-E8); null if it is
   * intact.
   */
  readonly trouble: string | null
  /**
   * Entries that the state lacks are trimmed: until a snapshot arrives, nothing is applied and no
   * client served.
   */
  readonly lacksState: boolean
  /** Client addresses of nodes that consider this one a member, but have another log. */
  readonly strangers: readonly string[]
  /** Why the node stopped; null while it runs. */
  readonly stopReason: string | null
  /**
   * One for each other id in the current configuration or, without one, in the configuration file.
   */
  readonly peers: readonly PeerStatus[]
  readonly membership: Membership
  /** 0 if there is none. */
  readonly configurationVersion: number
  /** Whether this node knows that the current configuration is committed. */
  readonly configurationCommitted: boolean
  readonly members: readonly MemberStatus[]
  readonly snapshots: readonly SnapshotProgress[]
  readonly counters: RaftCounters
}
