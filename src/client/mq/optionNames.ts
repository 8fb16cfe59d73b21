import { nearestName } from '../../protocol/index.ts'
import type { PendingOptions } from '../admin/jobStates.ts'
import { badArgument } from '../errors.ts'
import type { ProgressOptions } from '../read/reports.ts'
import type {
  ConnectOptions,
  EveryOptions,
  JobOptions,
  QuestionOptions,
  ValueOptions
} from './clientOptions.ts'
import type { ConsumeOptions } from './consuming.ts'
import type { DeadLetterOptions } from './deadLetters.ts'
import type { ResponseOptions } from './replying.ts'
import type { TransactionalOptions, TransactionalValueOptions } from './transacting.ts'

/** The compiler ensures that no option is missing. */
type Names<Options> = Readonly<Record<keyof Options, true>>

const TRANSACTIONAL_VALUE: Names<TransactionalValueOptions> = {
  tag: true,
  keys: true,
  properties: true,
  shardingKey: true,
  liteTopic: true,
  flag: true,
  queue: true,
  selectQueue: true,
  withinMs: true,
  signal: true
}
const VALUE: Names<ValueOptions> = {
  ...TRANSACTIONAL_VALUE,
  delayLevel: true,
  deliverAtMs: true,
  delayMs: true
}
const JOB: Names<JobOptions> = { ...VALUE, priority: true, deduplicationKey: true }
const EVERY: Names<EveryOptions> = {
  key: true,
  timeZone: true,
  tag: true,
  keys: true,
  properties: true,
  shardingKey: true,
  priority: true
}
const REQUEST: Names<QuestionOptions> = { ...VALUE, timeoutMs: true, onProgress: true }
const CONSUME: Names<ConsumeOptions> = {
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
const REPLY: Names<ResponseOptions> = { ...CONSUME, answers: true }
const CONNECT: Names<ConnectOptions> = {
  nameServers: true,
  platform: true,
  tls: true,
  accessKey: true,
  secretKey: true,
  securityToken: true,
  onBehalfOf: true,
  logger: true,
  onError: true,
  instanceName: true,
  serialization: true,
  namespace: true,
  trace: true,
  callTimeoutMs: true,
  routePollIntervalMs: true,
  heartbeatIntervalMs: true,
  group: true,
  sendTimeoutMs: true,
  retryWithinMs: true,
  retries: true,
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
const TRANSACTIONAL: Names<TransactionalOptions> = { group: true }
const DEAD_LETTERS: Names<DeadLetterOptions> = { all: true }
const PROGRESS: Names<ProgressOptions> = { group: true }
const PENDING: Names<PendingOptions> = { limit: true, dueFromMs: true }

const KNOWN = {
  connect: CONNECT,
  send: JOB,
  every: EVERY,
  consume: CONSUME,
  answer: REPLY,
  request: REQUEST,
  transactional: TRANSACTIONAL,
  'a transaction': TRANSACTIONAL_VALUE,
  deadLetters: DEAD_LETTERS,
  progress: PROGRESS,
  state: PROGRESS,
  delayed: PENDING,
  retrying: PENDING
}

/** Option names of other libraries, and short forms. */
const ALIASES: Readonly<Record<string, string>> = {
  brokers: 'nameServers',
  servers: 'nameServers',
  address: 'nameServers',
  groupId: 'group',
  fromBeginning: 'consumeFrom',
  attempts: 'retries',
  maxReconsumeTimes: 'retries',
  key: 'shardingKey',
  headers: 'properties',
  tag: 'tags',
  tags: 'tag',
  delay: 'delayMs',
  limiter: 'ratePerSecond',
  jobId: 'deduplicationKey',
  deduplication: 'deduplicationKey',
  msgID: 'deduplicationKey',
  tz: 'timeZone',
  timeout: 'timeoutMs'
}

/**
 * Throws BAD_ARGUMENT for an option that `call` does not have. Checks plain objects only, because
 * others may contain more than options.
 */
export function checkNames(call: keyof typeof KNOWN, options: object): void {
  const known: Readonly<Record<string, unknown>> = KNOWN[call]
  for (const name in options) {
    if (known[name] === true || (options as Record<string, unknown>)[name] === undefined) continue
    const prototype = Object.getPrototypeOf(options)
    // In every realm, the prototype of a plain object has no prototype itself.
    if (prototype !== null && Object.getPrototypeOf(prototype) !== null) return
    throw unknownOption(call, name, known)
  }
}

function unknownOption(
  call: string,
  name: string,
  known: Readonly<Record<string, unknown>>
): Error {
  const alias = Object.hasOwn(ALIASES, name) ? ALIASES[name]! : ''
  const near = known[alias] === true ? alias : nearestName(name, Object.keys(known))
  const advice = near === null ? `there are ${Object.keys(known).join(', ')}` : `take ${near}`
  return badArgument(`${call} has no option ${name}: ${advice}`)
}
