import type { TopicConfigAndQueueMapping } from '../../protocol/index.ts'

/** Response types of `Admin`. Most are protocol bodies, re-exported unchanged. */
export type {
  AclInfo as AuthAcl,
  AuditEvent,
  BrokerStatsData,
  BrokerStatsItem,
  ClientConnection,
  ConsumeMessageDirectlyResult,
  ConsumeQueueData,
  ConsumerConnection,
  ConsumeStats,
  ConsumeStatsList,
  EpochEntry,
  EpochEntryCache,
  GroupRetryPolicy,
  HAClientRuntimeInfo,
  HAConnectionRuntimeInfo,
  HARuntimeInfo,
  HandlerReport,
  KeyInfo,
  KeyProgress,
  OffsetWrapper as ConsumeOffset,
  PolicyEntryInfo as AuthPolicyEntry,
  PolicyInfo as AuthPolicy,
  ProducerInfo,
  QueryConsumeQueueResponseBody as ConsumeQueuePart,
  QueueTable,
  QueueTimeSpan,
  RaftMemberInfo as RaftMember,
  RaftResponseBody as RaftResponse,
  RaftStatusBody as RaftStatus,
  SecretsStatus,
  SetMessageRequestModeRequestBody as MessageRequestMode,
  SimpleSubscriptionData,
  SubscriptionData,
  SubscriptionGroupConfig,
  TopicConfig,
  TopicOffset,
  TopicStatsTable,
  UserInfo as AuthUser
} from '../../protocol/index.ts'

/**
 * A topic's settings and, for a static topic, the mapping of its logical queues.
 *
 * @internal
 */
export type StaticTopicConfig = TopicConfigAndQueueMapping

/**
 * An account of brokers with `aclEnable=true`. Fields that are null or missing stay unchanged,
 * except `admin`.
 */
export interface AccessAccount {
  /** Name of the account. Like the secret key, it must be longer than 6 characters. */
  accessKey: string
  secretKey: string
  /**
   * LedgerMQ accepts the replaced secret key for this many seconds, 0 to 30 days. 0 revokes it. By
   * default, a new key revokes the old one.
   */
  keepOldSeconds?: number | undefined
  /** Whether the account may change topics, groups, settings and accounts. False at first. */
  admin?: boolean | undefined
  /** Addresses that need neither signature nor permission, such as `10.0.0.*`. */
  whiteRemoteAddress?: string | null
  /** Permission for topics that are not listed: `DENY`, `PUB`, `SUB` or `PUB|SUB`. */
  defaultTopicPerm?: string | null
  /** Permission for groups that are not listed. */
  defaultGroupPerm?: string | null
  /** Permissions by topic, as `topicA=PUB|SUB`. */
  topicPerms?: readonly string[] | null
  /** Permissions by group, as `groupA=SUB`. */
  groupPerms?: readonly string[] | null
}

/** The access control files of one broker. */
export interface AccessVersions {
  clusterName: string
  brokerName: string
  brokerAddress: string
  /**
   * Files by full path, with the number of changes by commands and the time of the last, ms since
   * 1970; 0 if none.
   */
  files: ReadonlyMap<string, { counter: number; timestamp: number }>
}
