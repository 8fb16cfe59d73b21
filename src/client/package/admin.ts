/**
 * `Admin`, which manages topics, groups, offsets, accounts and brokers, and the types of its
 * results.
 *
 * @module ledgermq-client/admin
 */
export type {
  AccountQuotas,
  QuotaKind,
  QuotaLimits,
  QuotaList,
  QuotaValues,
  TopicAttribute
} from '../../protocol/index.ts'
export { Admin } from '../admin/admin.ts'
export type { AccessAdmin } from '../admin/adminAccess.ts'
export type { AuthAdmin } from '../admin/adminAuth.ts'
export type { BrokerAdmin } from '../admin/adminBroker.ts'
export type { JobAdmin, WaitingMessage } from '../admin/adminJobs.ts'
export type { KeyQuery, MessageAdmin } from '../admin/adminMessages.ts'
export type { Clusters, NameServerAdmin } from '../admin/adminNameServer.ts'
export type { OffsetAdmin } from '../admin/adminOffsets.ts'
export type { QuotaAdmin } from '../admin/adminQuotas.ts'
export type * from '../admin/adminResponses.ts'
export type { ChangeOptions, ChangeResult, TopicAdmin } from '../admin/adminTopics.ts'
export type { TrackingAdmin } from '../admin/adminTracking.ts'
export type {
  AttributeChanges,
  ChangeOf,
  ChangePlan,
  Difference,
  GroupChange,
  TopicChange
} from '../admin/changes.ts'
export type { BrokerData, LogicalQueues, QueueData, TopicRoute } from '../cluster/route.ts'
export { ClientError } from '../errors.ts'
export type { PullResult } from '../read/pull.ts'
export type { MessageTrace } from '../trace/traceRecords.ts'
