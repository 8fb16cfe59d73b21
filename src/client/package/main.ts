/**
 * The API of `ledgermq-client`: `connect()`, and the types of what it takes and returns.
 *
 * @module ledgermq-client
 */
export type { Logger, TlsFiles } from '../../platform/index.ts'
export type {
  AbortOptions,
  Cancellation,
  CancelResult,
  MessageSelector,
  RepeatingJob
} from '../admin/adminJobs.ts'
export type {
  GroupJobState,
  JobCounts,
  JobState,
  MessageState,
  PendingCursor,
  PendingMessage,
  PendingOptions
} from '../admin/jobStates.ts'
export type { QueuedMessage, QueuedOptions } from '../admin/queuedJobs.ts'
export type { ClientEvents, EventListener } from '../cluster/events.ts'
export type { MessageQueue } from '../cluster/queue.ts'
export { DeadLetter, RetryLater } from '../consume/failures.ts'
export type { LiteFrom } from '../consume/keyed/liteSubscriptions.ts'
export { ClientError, type ClientErrorCode, type ClientErrorDetails } from '../errors.ts'
export type { ReceivedMessage } from '../message/received.ts'
export type { Backoff, BackoffOptions } from '../mq/backoff.ts'
export { Client } from '../mq/client.ts'
export type {
  ConnectOptions,
  EveryOptions,
  Interval,
  JobOptions,
  RequestValueOptions,
  ValueOptions
} from '../mq/clientOptions.ts'
export type { CompleteOptions, Completion, NextMessage } from '../mq/completing.ts'
export { connect } from '../mq/connect.ts'
export type { ConsumeOptions, Delivery, Handler } from '../mq/consuming.ts'
export type { DeadLetterMessage, DeadLetterOptions, DeadLetterValue } from '../mq/deadLetters.ts'
export type { PendingValue, QueuedValue } from '../mq/pending.ts'
export type { Responder, ResponseOptions } from '../mq/replying.ts'
export type { SchemaIssue, SchemaResult, StandardSchema } from '../mq/standardSchema.ts'
export {
  type AnyTopic,
  type InputOf,
  type OutputOf,
  type Topic,
  type TopicFeatures,
  topic
} from '../mq/topic.ts'
export type {
  TransactionalOptions,
  TransactionalSend,
  TransactionalValueOptions,
  TransactionCheck
} from '../mq/transacting.ts'
export type { Progress, ProgressOptions } from '../read/reports.ts'
export type { ConsumeFrom } from '../read/startOffset.ts'
export type { BatchingOptions } from '../send/producerOptions.ts'
export type { SendResult, SendStatus } from '../send/sendRequest.ts'
