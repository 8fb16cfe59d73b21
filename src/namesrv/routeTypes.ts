import type { DataVersion, QueueData, TopicQueueMappingInfo } from '../protocol/index.ts'
import type { Connection } from '../remoting/index.ts'

/** Broker id of the leader. */
export const LEADER_ID = 0

/** Version before the first table. Brokers of a Raft group put their term into `stateVersion`. */
export const NO_VERSION: DataVersion = { stateVersion: 0, timestamp: 0, counter: 0 }

/** Queues of one topic on a broker group. */
export interface TopicQueues extends Readonly<QueueData> {
  /** Logical queues of a static topic that this group leads. */
  readonly mapping?: TopicQueueMappingInfo
  /** `OTHER_QUEUES` of an ordered topic that other groups have too. */
  readonly others?: string | undefined
  /** Whether the broker has marked the topic as ordered. */
  readonly order?: boolean
  /** `ROUTE_REPEATS`. */
  readonly repeats?: string | undefined
}

/** A validated REGISTER_BROKER (103). */
export interface Registration {
  readonly clusterName: string
  readonly brokerName: string
  readonly brokerAddr: string
  readonly brokerId: number
  readonly haServerAddr: string
  /** Address of a LedgerMQ broker for other servers, if it is not `brokerAddr`. */
  readonly internalAddr?: string | undefined
  /** `leaderAddress` of a LedgerMQ broker; null if it has none. */
  readonly leaderAddress: string | null
  /** Id of a LedgerMQ broker's log, the same on all members of its group. */
  readonly logId?: string | undefined
  /**
   * Set if that log has never contained a message. `replica` means that it is configured as a copy
   * of another broker (`enableControllerMode`), so it never replaces one.
   */
  readonly empty?: 'new' | 'replica' | undefined
  /** Whether a follower sent it for its leader. */
  readonly isRelayed?: boolean
  /** Whether it holds requests during an election, and forwards them to the next leader. */
  readonly forwards?: boolean
  /** Number of members that an election needs; only our followers send it. */
  readonly quorum?: number | undefined
  /** Version of a LedgerMQ group's topics, the same on all members. */
  readonly topicChanges?: number | undefined
  readonly zoneName: string | null
  /** null if the field was missing (4.9 brokers). */
  readonly enableActingMaster: boolean | null
  /** Heartbeat timeout after which the broker is removed, ms; null for the default. */
  readonly heartbeatTimeoutMs: number | null
  readonly version: DataVersion
  /** null if the registration had no body. */
  readonly topics: ReadonlyMap<string, TopicQueues> | null
  /** Names that are invalid in a route. They are skipped. */
  readonly badTopics: readonly string[]
  readonly filterServers: readonly string[]
}

/** A broker process with its id. */
export interface Member {
  readonly brokerName: string
  brokerId: number
  readonly brokerAddr: string
  haServerAddr: string
  version: DataVersion
  /** Monotonic time of the latest heartbeat, ms. */
  seenMs: number
  heartbeatTimeoutMs: number
  /** null if it is closed or never existed (tests, tools). */
  connection: Connection | null
  filterServers: readonly string[]
  /** As in its registration. */
  internalAddr?: string | undefined
  forwards?: boolean | undefined
  quorum?: number | undefined
}

/** All brokers of one name. */
export interface BrokerGroup {
  readonly brokerName: string
  clusterName: string
  /** Address advertised to clients for id 0; null to use that of the member with this id. */
  leaderAddress: string | null
  zoneName: string | null
  enableActingMaster: boolean | null
  readonly members: Map<number, Member>
  /** Its topics, so that removing the group takes time proportional to their number. */
  readonly topics: Set<string>
  /** Term of the last id 0. A lower one is rejected while a member has a higher one. */
  leaderTerm: number
  /** Monotonic time at which its last leader left, ms; undefined if none has. */
  leaderlessSinceMs?: number | undefined
  /** `topicChanges` of the leader's last registration or topic. */
  topicChanges?: number | undefined
  /** Broker whose table was applied last, and its version. */
  appliedFrom: string | null
  appliedVersion: DataVersion
}

export interface RegistrationResult {
  readonly outcome: 'new' | 'changed' | 'same' | 'refused'
  /** Reason of a rejection, or the changes. */
  readonly note: string
  /** Number of new topics that were skipped because the tables are full. */
  readonly overLimit: number
  /** Address of the leader, for other members; null if there is none. */
  readonly masterAddr: string | null
  readonly haServerAddr: string | null
}
