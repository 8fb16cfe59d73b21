import type { AbortOptions } from '../admin/adminJobs.ts'
import type { PendingOptions } from '../admin/jobStates.ts'
import type { QueuedOptions } from '../admin/queuedJobs.ts'
import type { ConsoleClientOptions } from '../options.ts'
import type { ProgressOptions } from '../read/reports.ts'
import type {
  ConnectOptions,
  EveryOptions,
  JobOptions,
  RequestValueOptions,
  ValueOptions
} from './clientOptions.ts'
import type { ConsumeOptions } from './consuming.ts'
import type { DeadLetterOptions } from './deadLetters.ts'
import { checkKnown, type Names } from './knownNames.ts'
import type { ResponseOptions } from './replying.ts'
import type { TransactionalOptions, TransactionalValueOptions } from './transacting.ts'

const TRANSACTIONAL_VALUE: Names<TransactionalValueOptions> = {
  tag: true,
  keys: true,
  properties: true,
  shardingKey: true,
  liteTopic: true,
  flag: true,
  queue: true,
  selectQueue: true,
  retryWithinMs: true,
  signal: true
}
const VALUE: Names<ValueOptions> = {
  ...TRANSACTIONAL_VALUE,
  delayLevel: true,
  deliverAtMs: true,
  delayMs: true
}
const JOB: Names<JobOptions> = {
  ...VALUE,
  priority: true,
  deduplicationKey: true,
  deduplicationWindowMs: true,
  uniqueWhileWaiting: true,
  debounceMs: true
}
const EVERY: Names<EveryOptions> = {
  name: true,
  timeZone: true,
  startDate: true,
  endDate: true,
  missedTicks: true,
  tag: true,
  keys: true,
  properties: true,
  shardingKey: true,
  priority: true
}
const WORKER: Names<Omit<ConsumeOptions, 'backoff'>> = {
  group: true,
  retries: true,
  tags: true,
  sql: true,
  signal: true,
  orderly: true,
  liteTopics: true,
  messageModel: true,
  consumeFrom: true,
  allocation: true,
  concurrency: true,
  globalConcurrency: true,
  ratePerSecond: true,
  rateByKey: true,
  messagesPerPull: true,
  consumeTimeoutMs: true,
  pullSuspendMs: true,
  queueMessagesMax: true,
  queueBytesMax: true,
  queueSpanMax: true,
  persistIntervalMs: true,
  rebalanceIntervalMs: true,
  closeTimeoutMs: true,
  offsetDirectory: true
}
const CONNECT: Names<ConnectOptions & ConsoleClientOptions> = {
  nameServers: true,
  platform: true,
  tls: true,
  accessKey: true,
  secretKey: true,
  securityToken: true,
  onBehalfOf: true,
  onlyCluster: 'internal',
  logger: true,
  onError: true,
  instanceName: true,
  serialization: true,
  namespace: true,
  trace: true,
  callTimeoutMs: true,
  routePollIntervalMs: true,
  heartbeatIntervalMs: true,
  producerGroup: true,
  sendTimeoutMs: true,
  retryWithinMs: true,
  sendRetries: true,
  compressFromBytes: true,
  compression: true,
  compressLevel: true,
  sendLatencyFaultEnable: true,
  messageBytesMax: true,
  inFlightMax: true,
  inFlightBytesMax: true,
  whenFull: true,
  batching: true,
  newTopicQueues: true,
  signal: true
}
const PROGRESS: Names<ProgressOptions> = { group: true }
const QUEUED: Names<QueuedOptions> = { limit: true, after: true }
const PENDING: Names<PendingOptions> = { limit: true, dueFromMs: true, after: true }

/** The options of each call. docs/guides/node/options.md describes them. */
export const KNOWN = {
  connect: CONNECT,
  send: JOB,
  every: EVERY,
  consume: { ...WORKER, backoff: true } satisfies Names<ConsumeOptions>,
  respond: { ...WORKER, replySchema: true } satisfies Names<ResponseOptions>,
  request: { ...VALUE, timeoutMs: true, onProgress: true } satisfies Names<RequestValueOptions>,
  transactional: { producerGroup: true } satisfies Names<TransactionalOptions>,
  'a transaction': TRANSACTIONAL_VALUE,
  deadLetters: { all: true } satisfies Names<DeadLetterOptions>,
  progress: PROGRESS,
  state: PROGRESS,
  delayed: PENDING,
  retrying: PENDING,
  waiting: QUEUED,
  running: QUEUED,
  abort: { reason: true } satisfies Names<AbortOptions>
}

/** Throws BAD_ARGUMENT for an option that `call` does not have. */
export function checkNames(call: keyof typeof KNOWN, options: object): void {
  checkKnown(call, KNOWN[call], options)
}
