/** All JSON bodies. Each name is both a type and a codec with `of`, `encode` and `decode`. */

export {
  AclInfo,
  AclInfos,
  PolicyEntryInfo,
  PolicyInfo,
  UserInfo,
  UserInfos
} from './auth.ts'
export {
  BrokerStatsData,
  BrokerStatsItem,
  EpochEntry,
  EpochEntryCache,
  HAClientRuntimeInfo,
  HAConnectionRuntimeInfo,
  HARuntimeInfo,
  KVTable
} from './brokers.ts'
export {
  CheckClientRequestBody,
  ClientConnection,
  type ConsumeFromWhere,
  ConsumerConnection,
  ConsumerData,
  type ConsumeType,
  consumeFromWheres,
  consumeTypes,
  GetConsumerListByGroupResponseBody,
  HeartbeatData,
  LockBatchRequestBody,
  LockBatchResponseBody,
  type MessageModel,
  MessageQueueAssignment,
  MessageRequestModeSerializeWrapper,
  messageModels,
  messageRequestModes,
  ProducerConnection,
  ProducerData,
  ProducerInfo,
  ProducerTableInfo,
  QueryAssignmentRequestBody,
  QueryAssignmentResponseBody,
  SetMessageRequestModeRequestBody
} from './clients.ts'
export {
  ConsumeMessageDirectlyResult,
  ConsumeQueueData,
  ConsumerOffsetSerializeWrapper,
  ConsumeStats,
  ConsumeStatsList,
  consumeResults,
  DelayOffsetSerializeWrapper,
  GetConsumerStatusBody,
  OffsetMovedEvent,
  OffsetsInFlight,
  OffsetWrapper,
  QueryConsumeQueueResponseBody,
  QueryConsumeTimeSpanBody,
  QueryCorrectionOffsetBody,
  QueueTimeSpan,
  ResetOffsetBody,
  ResetOffsetBodyForC,
  TopicOffset,
  TopicStatsTable
} from './consumption.ts'
export {
  DataVersion,
  fileVersionsText,
  parseFileVersions,
  sameDataVersion
} from './dataVersion.ts'
export {
  AccessQuery,
  AccessUpdates,
  Enforcement
} from './extensions/access.ts'
export {
  ACTOR,
  type AuditEvent,
  AuditEvents
} from './extensions/audit.ts'
export {
  type ClusterTrack,
  currentCopy,
  type LocatedCopy,
  mergeTracks
} from './extensions/clusterTrack.ts'
export {
  decodeGatewayStore,
  encodeGatewayStore,
  FIRST_POSITION,
  GATEWAY_CHANGES_MAX,
  GATEWAY_SPACE,
  GatewayChange,
  GatewayHead,
  type GatewayMessage,
  GatewayQuery,
  GatewayStored,
  GatewayValues,
  RETAINED_SPACES,
  retainedSpace,
  SHARED_SUBSCRIPTIONS_NAMESPACE
} from './extensions/gateway.ts'
export {
  JobSummary,
  PENDING_LIST_MAX,
  type PendingEntry,
  Prefetched,
  type PrefetchedQueue,
  type PrefetchedState
} from './extensions/jobStates.ts'
export {
  CancelList,
  COMPLETION_SENDS_MAX,
  MISSED_TICKS,
  REPEATING_JOB,
  ReadOffsets,
  RepeatingJobList,
  SCHEDULED_AT_MS,
  SENT_BY,
  SENT_FOR,
  WaitingList
} from './extensions/jobs.ts'
export {
  isOrderedByKey,
  KEYLESS_ORDER,
  KeyInfo,
  KeyProgress,
  ORDER_BY,
  ordersKeylessByQueue
} from './extensions/keyed.ts'
export type {
  CopyProgress,
  Difference,
  MigrationStatus,
  MigrationStep,
  RollbackReport,
  StepStatus,
  VerifyDepth,
  VerifyReport
} from './extensions/migration.ts'
export {
  type AccountQuotas,
  ON_BEHALF_OF,
  QUOTA_KINDS,
  QuotaChange,
  type QuotaKind,
  type QuotaLimits,
  type QuotaList,
  QuotaListBean,
  type QuotaValues,
  quotaProblem,
  UNLIMITED
} from './extensions/quotas.ts'
export { RaftMemberInfo, RaftResponseBody, RaftStatusBody } from './extensions/raft.ts'
export { SecretsStatus } from './extensions/secrets.ts'
export {
  type Fork,
  type QuarantinedStore,
  quarantinedText,
  SiteFileBody,
  SiteStatusBody
} from './extensions/sites.ts'
export {
  BODY_CORRECTED,
  DISCARDED_MAX,
  type FoundMessage,
  FoundMessages,
  MessageCopy,
  OpenMessages,
  OpenOfGroup,
  type TrackedEvent,
  type TrackedGroup,
  TrackedMessage
} from './extensions/tracking.ts'
export {
  type CallReport,
  CallReports,
  type HandlerReport,
  HandlerReports,
  PermitKeys,
  PROGRESS_CHARACTERS_MAX,
  RATE_MAX,
  RATE_MIN,
  WORKER_BATCH_MAX
} from './extensions/workers.ts'
export {
  DeleteSubscriptionGroupListRequestBody,
  GROUP_FIELDS,
  GroupForbidden,
  GroupList,
  GroupRetryPolicy,
  QuerySubscriptionResponseBody,
  retriesOf,
  SimpleSubscriptionData,
  SubscriptionData,
  SubscriptionGroupConfig,
  SubscriptionGroupList,
  SubscriptionGroupWrapper
} from './groups.ts'
export {
  BrokerLiteInfo,
  LiteClientInfo,
  LiteGroupInfo,
  type LiteLag,
  LiteSubscription,
  LiteSubscriptionCtlRequestBody,
  LiteTopicInfo,
  ParentTopicInfo
} from './lite.ts'
export {
  MessageQueue,
  type QueueTable,
  queueTableOf
} from './messageQueue.ts'
export { BatchAck, BatchAckMessageRequestBody } from './pop.ts'
export {
  decodeRegisterBrokerBody,
  encodePackedRegisterBrokerBody,
  encodeRegistration,
  REGISTER_BODY_BYTES_MAX,
  REGISTER_FRAME_BYTES_MAX,
  RegisterBrokerBody,
  registrationText
} from './registerBroker.ts'
export {
  BrokerData,
  BrokerMemberGroup,
  ClusterInfo,
  GetBrokerMemberGroupResponseBody,
  QueueData,
  TopicRouteData
} from './route.ts'
export {
  ConsumerRunningInfo,
  ConsumeStatus,
  PopProcessQueueInfo,
  ProcessQueueInfo
} from './runningInfo.ts'
export {
  CreateTopicListRequestBody,
  LogicQueueMappingItem,
  TopicConfig,
  TopicConfigAndQueueMapping,
  TopicConfigSerializeWrapper,
  TopicList,
  TopicQueueMappingDetail,
  TopicQueueMappingInfo,
  TopicQueueMappingSerializeWrapper,
  TopicRemappingDetailWrapper,
  topicFilterTypes
} from './topics.ts'
