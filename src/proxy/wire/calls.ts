import {
  Duration,
  Endpoints,
  FilterExpression,
  Message,
  MessageQueue,
  Resource,
  Settings,
  Status,
  Timestamp
} from './definitions.ts'
import { message } from './message.ts'

/** Requests and responses of `apache.rocketmq.v2.MessagingService` (service.proto). */

export const QueryRouteRequest = message('QueryRouteRequest', {
  topic: [1, Resource],
  endpoints: [2, Endpoints]
})
export const QueryRouteResponse = message('QueryRouteResponse', {
  status: [1, Status],
  messageQueues: [2, MessageQueue, 'repeated']
})

export const QueryAssignmentRequest = message('QueryAssignmentRequest', {
  topic: [1, Resource],
  group: [2, Resource],
  endpoints: [3, Endpoints]
})
const Assignment = message('Assignment', { messageQueue: [1, MessageQueue] })
export const QueryAssignmentResponse = message('QueryAssignmentResponse', {
  status: [1, Status],
  assignments: [2, Assignment, 'repeated']
})

export const HeartbeatRequest = message('HeartbeatRequest', {
  group: [1, Resource],
  clientType: [2, 'int32']
})
export const HeartbeatResponse = message('HeartbeatResponse', { status: [1, Status] })

export const NotifyClientTerminationRequest = message('NotifyClientTerminationRequest', {
  group: [1, Resource]
})
export const NotifyClientTerminationResponse = message('NotifyClientTerminationResponse', {
  status: [1, Status]
})

export const SendMessageRequest = message('SendMessageRequest', {
  messages: [1, Message, 'repeated']
})
const SendResultEntry = message('SendResultEntry', {
  status: [1, Status],
  messageId: [2, 'string'],
  transactionId: [3, 'string'],
  offset: [4, 'int64'],
  recallHandle: [5, 'string']
})
export const SendMessageResponse = message('SendMessageResponse', {
  status: [1, Status],
  entries: [2, SendResultEntry, 'repeated']
})

export const EndTransactionRequest = message('EndTransactionRequest', {
  topic: [1, Resource],
  messageId: [2, 'string'],
  transactionId: [3, 'string'],
  resolution: [4, 'int32'],
  source: [5, 'int32'],
  traceContext: [6, 'string']
})
export const EndTransactionResponse = message('EndTransactionResponse', { status: [1, Status] })

export const RecallMessageRequest = message('RecallMessageRequest', {
  topic: [1, Resource],
  recallHandle: [2, 'string']
})
export const RecallMessageResponse = message('RecallMessageResponse', {
  status: [1, Status],
  messageId: [2, 'string']
})

export const ReceiveMessageRequest = message('ReceiveMessageRequest', {
  group: [1, Resource],
  messageQueue: [2, MessageQueue],
  filterExpression: [3, FilterExpression],
  batchSize: [4, 'int32'],
  invisibleDuration: [5, Duration],
  autoRenew: [6, 'bool'],
  longPollingTimeout: [7, Duration],
  attemptId: [8, 'string', 'optional']
})
/** Each message of the stream sets exactly one field. */
export const ReceiveMessageResponse = message('ReceiveMessageResponse', {
  status: [1, Status],
  message: [2, Message],
  deliveryTimestamp: [3, Timestamp]
})

const AckMessageEntry = message('AckMessageEntry', {
  messageId: [1, 'string'],
  receiptHandle: [2, 'string'],
  liteTopic: [3, 'string', 'optional']
})
export const AckMessageRequest = message('AckMessageRequest', {
  group: [1, Resource],
  topic: [2, Resource],
  entries: [3, AckMessageEntry, 'repeated']
})
const AckMessageResultEntry = message('AckMessageResultEntry', {
  messageId: [1, 'string'],
  receiptHandle: [2, 'string'],
  status: [3, Status]
})
export const AckMessageResponse = message('AckMessageResponse', {
  status: [1, Status],
  entries: [2, AckMessageResultEntry, 'repeated']
})

export const ChangeInvisibleDurationRequest = message('ChangeInvisibleDurationRequest', {
  group: [1, Resource],
  topic: [2, Resource],
  receiptHandle: [3, 'string'],
  invisibleDuration: [4, Duration],
  messageId: [5, 'string'],
  liteTopic: [6, 'string', 'optional'],
  suspend: [7, 'bool', 'optional']
})
export const ChangeInvisibleDurationResponse = message('ChangeInvisibleDurationResponse', {
  status: [1, Status],
  receiptHandle: [2, 'string']
})

export const ForwardToDeadLetterRequest = message('ForwardMessageToDeadLetterQueueRequest', {
  group: [1, Resource],
  topic: [2, Resource],
  receiptHandle: [3, 'string'],
  messageId: [4, 'string'],
  deliveryAttempt: [5, 'int32'],
  maxDeliveryAttempts: [6, 'int32'],
  liteTopic: [7, 'string', 'optional']
})
export const ForwardToDeadLetterResponse = message('ForwardMessageToDeadLetterQueueResponse', {
  status: [1, Status]
})

/** Has one field. */
const OffsetOption = message('OffsetOption', {
  /** 0 last, 1 min, 2 max. */
  policy: [1, 'int32', 'optional'],
  offset: [2, 'int64', 'optional'],
  tailN: [3, 'int64', 'optional'],
  timestamp: [4, 'int64', 'optional']
})
export const SyncLiteSubscriptionRequest = message('SyncLiteSubscriptionRequest', {
  /** Index in `LiteSubscriptionAction`. */
  action: [1, 'int32'],
  topic: [2, Resource],
  group: [3, Resource],
  liteTopicSet: [4, 'string', 'repeated'],
  version: [5, 'int64', 'optional'],
  offsetOption: [6, OffsetOption]
})
export const SyncLiteSubscriptionResponse = message('SyncLiteSubscriptionResponse', {
  status: [1, Status]
})

const NotifyUnsubscribeLiteCommand = message('NotifyUnsubscribeLiteCommand', {
  liteTopic: [1, 'string']
})
const ThreadStackTrace = message('ThreadStackTrace', {
  nonce: [1, 'string'],
  threadStackTrace: [2, 'string', 'optional']
})
const VerifyMessageResult = message('VerifyMessageResult', { nonce: [1, 'string'] })
const RecoverOrphanedTransactionCommand = message('RecoverOrphanedTransactionCommand', {
  message: [1, Message],
  transactionId: [2, 'string']
})
const PrintThreadStackTraceCommand = message('PrintThreadStackTraceCommand', {
  nonce: [1, 'string']
})
const VerifyMessageCommand = message('VerifyMessageCommand', {
  nonce: [1, 'string'],
  message: [2, Message]
})
/** Has a status and one other field. */
export const TelemetryCommand = message('TelemetryCommand', {
  status: [1, Status],
  settings: [2, Settings],
  threadStackTrace: [3, ThreadStackTrace],
  verifyMessageResult: [4, VerifyMessageResult],
  recoverOrphanedTransactionCommand: [5, RecoverOrphanedTransactionCommand],
  printThreadStackTraceCommand: [6, PrintThreadStackTraceCommand],
  verifyMessageCommand: [7, VerifyMessageCommand],
  notifyUnsubscribeLiteCommand: [9, NotifyUnsubscribeLiteCommand]
})
