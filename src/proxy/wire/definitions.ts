import { message, type Read } from './message.ts'

/** Messages of `apache.rocketmq.v2` (definition.proto), with its names and numbers. */

export const Timestamp = message('Timestamp', { seconds: [1, 'int64'], nanos: [2, 'int32'] })
export const Duration = message('Duration', { seconds: [1, 'int64'], nanos: [2, 'int32'] })

export const Resource = message('Resource', {
  resourceNamespace: [1, 'string'],
  name: [2, 'string']
})
export const Status = message('Status', { code: [1, 'int32'], message: [2, 'string'] })

export const FilterExpression = message('FilterExpression', {
  type: [1, 'int32'],
  expression: [2, 'string']
})
export const SubscriptionEntry = message('SubscriptionEntry', {
  topic: [1, Resource],
  expression: [2, FilterExpression]
})

const ExponentialBackoff = message('ExponentialBackoff', {
  initial: [1, Duration],
  max: [2, Duration],
  multiplier: [3, 'float']
})
const CustomizedBackoff = message('CustomizedBackoff', { next: [1, Duration, 'repeated'] })
/** Has one of the two strategies. */
export const RetryPolicy = message('RetryPolicy', {
  maxAttempts: [1, 'int32'],
  exponentialBackoff: [2, ExponentialBackoff],
  customizedBackoff: [3, CustomizedBackoff]
})

const Address = message('Address', { host: [1, 'string'], port: [2, 'int32'] })
export const Endpoints = message('Endpoints', {
  scheme: [1, 'int32'],
  addresses: [2, Address, 'repeated']
})
const Broker = message('Broker', {
  name: [1, 'string'],
  id: [2, 'int32'],
  endpoints: [3, Endpoints]
})
export const MessageQueue = message('MessageQueue', {
  topic: [1, Resource],
  id: [2, 'int32'],
  permission: [3, 'int32'],
  broker: [4, Broker],
  acceptMessageTypes: [5, 'int32', 'repeated']
})

const Digest = message('Digest', { type: [1, 'int32'], checksum: [2, 'string'] })
const DeadLetterQueue = message('DeadLetterQueue', {
  topic: [1, 'string'],
  messageId: [2, 'string']
})
const SystemProperties = message('SystemProperties', {
  tag: [1, 'string', 'optional'],
  keys: [2, 'string', 'repeated'],
  messageId: [3, 'string'],
  bodyDigest: [4, Digest],
  bodyEncoding: [5, 'int32'],
  messageType: [6, 'int32'],
  bornTimestamp: [7, Timestamp],
  bornHost: [8, 'string'],
  storeTimestamp: [9, Timestamp],
  storeHost: [10, 'string'],
  deliveryTimestamp: [11, Timestamp],
  receiptHandle: [12, 'string', 'optional'],
  queueId: [13, 'int32'],
  queueOffset: [14, 'int64', 'optional'],
  invisibleDuration: [15, Duration],
  deliveryAttempt: [16, 'int32', 'optional'],
  messageGroup: [17, 'string', 'optional'],
  traceContext: [18, 'string', 'optional'],
  orphanedTransactionRecoveryDuration: [19, Duration],
  deadLetterQueue: [20, DeadLetterQueue],
  liteTopic: [21, 'string', 'optional'],
  priority: [22, 'int32', 'optional']
})
export const Message = message('Message', {
  topic: [1, Resource],
  userProperties: [2, 'map'],
  systemProperties: [3, SystemProperties],
  body: [4, 'bytes']
})

const UA = message('UA', {
  language: [1, 'int32'],
  version: [2, 'string'],
  platform: [3, 'string'],
  hostname: [4, 'string']
})
const Metric = message('Metric', { on: [1, 'bool'], endpoints: [2, Endpoints] })
const Publishing = message('Publishing', {
  topics: [1, Resource, 'repeated'],
  maxBodySize: [2, 'int32'],
  validateMessageType: [3, 'bool']
})
const Subscription = message('Subscription', {
  group: [1, Resource],
  subscriptions: [2, SubscriptionEntry, 'repeated'],
  fifo: [3, 'bool', 'optional'],
  receiveBatchSize: [4, 'int32', 'optional'],
  longPollingTimeout: [5, Duration],
  liteSubscriptionQuota: [6, 'int32', 'optional'],
  maxLiteTopicSize: [7, 'int32', 'optional']
})
/** Has either `publishing` or `subscription`. */
export const Settings = message('Settings', {
  clientType: [1, 'int32', 'optional'],
  accessPoint: [2, Endpoints],
  backoffPolicy: [3, RetryPolicy],
  requestTimeout: [4, Duration],
  publishing: [5, Publishing],
  subscription: [6, Subscription],
  userAgent: [7, UA],
  metric: [8, Metric]
})

export type Timestamp = Read<typeof Timestamp>
export type Duration = Read<typeof Duration>
export type Resource = Read<typeof Resource>
export type FilterExpression = Read<typeof FilterExpression>
export type Endpoints = Read<typeof Endpoints>
export type Message = Read<typeof Message>
export type Settings = Read<typeof Settings>
