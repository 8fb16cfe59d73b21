/**
 * Everything that the consensus core starts from. docs/internals/raft-design.md explains the rules
 * named R-….
 */
import type { LogIndex } from './logIndex.ts'
import type { Configuration, Member, NodeId, RankReasons, Uid } from './messages.ts'

export interface HardStateFacts {
  readonly term: number
  readonly vote: NodeId | null
  readonly founders: readonly Member[] | null
  /** '' until the first configuration is committed. */
  readonly clusterId: string
}

export interface LogFacts {
  /** Shared with the disk log. The core updates it from now on. */
  readonly index: LogIndex
  /** All configuration entries in the log, oldest first. */
  readonly configurations: readonly {
    readonly index: number
    readonly configuration: Configuration
  }[]
  /**
   * Configurations whose entries this node accepted and then lost, for example in a power loss. The
   * node may have acknowledged entries that their voters committed (R-D6).
   */
  readonly lostConfigurations: readonly Configuration[]
}

export interface Timings {
  readonly tickMs: number
  /** Measured from the last frame sent to a follower. */
  readonly heartbeatMs: number
  /** The minimum; it grows while contact is repeatedly interrupted (R-E14). */
  readonly electionTimeoutMs: number
  readonly electionJitterMs: number
  /** Extra wait of nodes that are not the preferred leader. */
  readonly priorityDelayMs: number
  /** Maximum extra wait because of apply lag, reached at `applyLagLimitBytes`. */
  readonly applyLagDelayMs: number
  /** A campaign repeats its pre-vote after this time and a random retry wait. */
  readonly voteRoundMs: number
  readonly voteRetryMinMs: number
  readonly voteRetryMaxMs: number
  /** Maximum random wait before a campaign if the leader is known to be dead. */
  readonly goneJitterMs: number
  /** Timeout of a transfer to a follower without delay; it grows with that delay. */
  readonly transferTimeoutMs: number
  /** A disk is slow if one operation takes this long (R-D9). */
  readonly slowDiskMs: number
  readonly preferredCheckMs: number
  /** How long the preferred leader must have been healthy before it takes over. */
  readonly preferredFitMs: number
  readonly repairIntervalMs: number
  /** An offer without a response is repeated after this time. */
  readonly offerIntervalMs: number
  /** The backoff after a snapshot has failed or was rejected is 0.5 to 1 times this. */
  readonly offerRetryMs: number
}

export interface Limits {
  /** Sent to one follower and not yet durable there. */
  readonly windowBytes: number
  readonly windowFrames: number
  /**
   * Bytes of entries in one append to a follower that catches up; a single larger entry is allowed.
   */
  readonly frameBytes: number
  /** Limits for entries of the leader that are not committed yet. */
  readonly uncommittedBytes: number
  readonly uncommittedEntries: number
  readonly applyLagLimitBytes: number
  readonly entryBytes: number
  /**
   * The newest entries, whose sizes the core remembers and whose bytes the driver keeps in memory.
   * Older ones are read by `readEntries`.
   */
  readonly tailBytes: number
  readonly tailEntries: number
  readonly waitingReads: number
}

export interface RaftCoreOptions {
  readonly selfId: NodeId
  readonly selfUid: Uid
  /** Sequence number of this start, already persisted. */
  readonly incarnation: number
  /** All members by `dLegerPeers`, this node included. Binding for the first start only (R-D7). */
  readonly peers: readonly {
    readonly id: NodeId
    readonly raftAddress: string
    readonly brokerAddress: string
  }[]
  /** Whether this node never bootstraps a group, but waits to be added to one. Default false. */
  readonly joinsOnly?: boolean
  readonly preferredLeaderId: NodeId | null
  readonly rankReasons?: RankReasons | undefined
  readonly segmentBytes: number
  /** 32 random bits for the jitter. */
  readonly seed: number
  /** Becomes the cluster id if this node is the group's first leader; random hex. */
  readonly newClusterId: string
  /** Returns the size of an encoded configuration, in bytes; a pure function. */
  readonly configurationBodyBytes: (configuration: Configuration) => number
  readonly hardState: HardStateFacts
  readonly log: LogFacts
  /**
   * Highest commit index that the hard state or the applied state proves. May lie beyond a lost
   * tail.
   */
  readonly knownCommit: number
  readonly appliedIndex: number
  /** See `RaftOptions`. */
  readonly skippableIndex?: number | undefined
  /** Recovery of the log found that acknowledged entries may be lost (R-D6). */
  readonly recovering: boolean
  /** Voters that R-D6w does not wait for, as declared by an operator. */
  readonly forceRecoverWithout?: readonly NodeId[]
  readonly timings?: Partial<Timings>
  readonly limits?: Partial<Limits>
}
