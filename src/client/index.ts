/** The clients, for the other modules. Applications get the names in `package`. */
export type { Logger, Platform, TlsFiles } from '../platform/index.ts'
export type {
  AccountQuotas,
  QuotaKind,
  QuotaLimits,
  QuotaList,
  QuotaValues
} from '../protocol/index.ts'
export { compareText, TOOLS_GROUP } from '../protocol/index.ts'
export { Admin, type TopicAttribute } from './admin/admin.ts'
export { AccessAdmin } from './admin/adminAccess.ts'
export { AuthAdmin } from './admin/adminAuth.ts'
export { BrokerAdmin } from './admin/adminBroker.ts'
export {
  type Cancellation,
  type CancelResult,
  JobAdmin,
  type MessageSelector,
  type RepeatingJob,
  type WaitingMessage
} from './admin/adminJobs.ts'
export { type KeyQuery, MessageAdmin } from './admin/adminMessages.ts'
export { type Clusters, NameServerAdmin } from './admin/adminNameServer.ts'
export { OffsetAdmin } from './admin/adminOffsets.ts'
export { QuotaAdmin } from './admin/adminQuotas.ts'
export type * from './admin/adminResponses.ts'
export { TopicAdmin } from './admin/adminTopics.ts'
export type {
  GroupJobState,
  JobCounts,
  JobState,
  MessageState,
  PendingCursor,
  PendingMessage,
  PendingOptions
} from './admin/jobStates.ts'
export { absenceText, groupsIn, isMissing, type Membership } from './admin/membership.ts'
export type { QueuedMessage, QueuedOptions } from './admin/queuedJobs.ts'
export {
  type AllocationStrategy,
  allocateQueues,
  averageAllocation,
  circleAllocation,
  fixedAllocation,
  type MachineRooms,
  machineRoomAllocation,
  nearbyAllocation
} from './assignment/allocation.ts'
export { consistentHashAllocation } from './assignment/consistentHash.ts'
export type { AssignmentListener } from './assignment/rebalancer.ts'
export type { ClientEvents, EventListener } from './cluster/events.ts'
export {
  compareQueues,
  describeQueue,
  type MessageQueue,
  queueKey
} from './cluster/queue.ts'
export {
  anyAddress,
  type BrokerData,
  type LogicalQueues,
  leaderAddress,
  orderedGroups,
  publishQueues,
  type QueueData,
  subscribeGroups,
  subscribeQueues,
  type TopicRoute
} from './cluster/route.ts'
export type { PushConsumerOptions } from './consume/consumerOptions.ts'
export { DeadLetter, RetryLater } from './consume/failures.ts'
export type { LiteFrom } from './consume/keyed/liteSubscriptions.ts'
export type { ConsumeContext, ConsumeVerdict, MessageListener } from './consume/listener.ts'
export { PushConsumer } from './consume/pushConsumer.ts'
export {
  asError,
  ClientError,
  type ClientErrorCode,
  type ClientErrorDetails,
  isRejection
} from './errors.ts'
export type { Compression } from './message/compression.ts'
export type { Body } from './message/json.ts'
export type { Message } from './message/outgoing.ts'
export type { ReceivedMessage } from './message/received.ts'
export type { Backoff, BackoffOptions } from './mq/backoff.ts'
export { Client } from './mq/client.ts'
export type {
  ConnectOptions,
  EveryOptions,
  Interval,
  JobOptions,
  RequestValueOptions,
  ValueOptions
} from './mq/clientOptions.ts'
export type { CompleteOptions, Completion, NextMessage } from './mq/completing.ts'
export { connect } from './mq/connect.ts'
export type { ConsumeOptions, Delivery, Handler } from './mq/consuming.ts'
export type { DeadLetterMessage, DeadLetterOptions, DeadLetterValue } from './mq/deadLetters.ts'
export type { PendingValue, QueuedValue } from './mq/pending.ts'
export type { Responder, ResponseOptions } from './mq/replying.ts'
export type { SchemaIssue, SchemaResult, StandardSchema } from './mq/standardSchema.ts'
export {
  type AnyTopic,
  type InputOf,
  type OutputOf,
  type Topic,
  type TopicFeatures,
  topic
} from './mq/topic.ts'
export type {
  TransactionalOptions,
  TransactionalSend,
  TransactionalValueOptions,
  TransactionCheck
} from './mq/transacting.ts'
export { type ClientOptions, parseNameServers } from './options.ts'
export type { PullResult } from './read/pull.ts'
export type { Progress, ProgressOptions } from './read/reports.ts'
export type { ConsumeFrom } from './read/startOffset.ts'
export { splitBatch } from './send/batch.ts'
export { Producer } from './send/producer.ts'
export type { BatchingOptions, ProducerOptions } from './send/producerOptions.ts'
export type { SendOptions } from './send/producerParts.ts'
export type { RequestOptions } from './send/requesting.ts'
export type { SendResult, SendStatus } from './send/sendRequest.ts'
export type { MessageTrace } from './trace/traceRecords.ts'
export {
  type TransactionListener,
  TransactionProducer,
  type TransactionProducerOptions,
  type TransactionResult,
  type TransactionVerdict
} from './transaction/transactionProducer.ts'
