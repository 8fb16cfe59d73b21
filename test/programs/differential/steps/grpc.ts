/** Calls of `apache.rocketmq.v2` to both proxies. */
import { gzipSync } from 'node:zlib'
import { GrpcClient } from '../../../../bench/loads/grpcClient.ts'
import { dlqTopic, popRetryTopic } from '../../../../src/protocol/index.ts'
import { UNARY, type UnaryName } from '../../../../src/proxy/handlers.ts'
import {
  ClientType,
  Encoding,
  MessageType,
  ReceiveMessageRequest,
  ReceiveMessageResponse,
  TelemetryCommand
} from '../../../../src/proxy/wire/index.ts'
import { type Both, both, type Side, type View } from '../comparison.ts'
import {
  anyBody,
  anyFilter,
  anyKeys,
  anyUniqueKey,
  anyUserProperties,
  type Filter,
  TAGS
} from '../contents.ts'
import { Environment, type Steps } from '../environment.ts'
import { type Session, TIMEOUT_MS } from '../session.ts'
import { routed } from './administration.ts'
import { pullFrom } from './pullRequest.ts'

const HEADERS = { 'x-mq-client-version': '5.2.2', 'grpc-timeout': `${TIMEOUT_MS}m` }
const LONG = { seconds: 36_000 }
const HEARTBEAT_MS = 10_000
/** Brokers return nothing for a pop that reaches them this long after its poll time has ended. */
const LATE_POP_MS = 500

interface Received {
  readonly messageId: string
  handle: Both<string>
}

/** Copies the fields that differ from their defaults, which an encoder may write or omit. */
function plain(value: View, key = ''): View {
  if (typeof value !== 'object' || value instanceof Uint8Array) return value
  if (Array.isArray(value)) return value.map(item => plain(item))
  if (key.endsWith('Timestamp')) return value.seconds * 1000 + Math.floor(value.nanos / 1e6)
  const fields = Object.entries(value).filter(([, of]) => Boolean(of))
  return Object.fromEntries(fields.map(([name, of]) => [name, plain(of, name)]))
}

function withTimeout(request: string, calls: readonly Promise<unknown>[]): Promise<unknown[]> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no response to ${request}`)), TIMEOUT_MS)
    Promise.all(calls)
      .finally(() => clearTimeout(timer))
      .then(resolve, reject)
  })
}

/** One topic with one queue, because RocketMQ's proxy picks queues at random. */
export class GrpcEnvironment extends Environment {
  readonly type: 'NORMAL' | 'FIFO' | 'DELAY' | 'TRANSACTION'
  readonly filter: Filter
  readonly received: Received[] = []
  readonly producers: Both<GrpcClient>
  readonly consumers: Both<GrpcClient>
  /** The consumer's group; `groups[0]` pulls. */
  group = { name: '' }
  retries = 0
  deadLetters = 0
  #heartbeats: NodeJS.Timeout | undefined

  constructor(session: Session) {
    super(session)
    this.type = this.random.pick(['NORMAL', 'NORMAL', 'FIFO', 'FIFO', 'DELAY', 'TRANSACTION'])
    this.filter = anyFilter(this.random)
    const clients = (id: string): Both<GrpcClient> =>
      both(side => new GrpcClient(session.run.addresses[side].proxyPort, id, HEADERS))
    this.producers = clients(session.newName('producer'))
    this.consumers = clients(session.newName('consumer'))
  }

  get topic(): { name: string } {
    return { name: this.topics[0]!.name }
  }

  get expression(): object {
    return { type: this.filter.type === 'TAG' ? 1 : 2, expression: this.filter.expression }
  }

  endpoints(side: Side): object {
    const port = this.session.run.addresses[side].proxyPort
    return { scheme: 1, addresses: [{ host: '127.0.0.1', port }] }
  }

  async compare(
    request: string,
    sent: View,
    call: (side: Side) => Promise<unknown>,
    select?: (view: View, side: Side) => void
  ): Promise<Both<View>> {
    const [theirs, ours] = plain(await withTimeout(request, [call('theirs'), call('ours')]))
    select?.(theirs, 'theirs')
    select?.(ours, 'ours')
    const { release } = this.session.run
    this.session.compare({ release, request, situation: undefined, sent, theirs, ours }, 'gRPC')
    return { theirs, ours }
  }

  call(
    clients: Both<GrpcClient>,
    name: UnaryName,
    request: (side: Side) => object,
    select?: (view: View, side: Side) => void
  ): Promise<Both<View>> {
    const [requests, responses] = UNARY[name]
    const call = async (side: Side): Promise<unknown> =>
      responses.decode((await clients[side].call(name, requests.encode(request(side))))[0]!)
    return this.compare(name, request('theirs'), call, select)
  }

  async open(): Promise<void> {
    const { type, session } = this
    this.topics.push(await this.newTopic(1, { attributes: `+message.type=${type}` }))
    this.groups.push(await this.newGroup())
    this.group = { name: await this.newGroup({ consumeMessageOrderly: type === 'FIFO' }) }
    const { topic, group } = this
    await routed(this, topic.name, { perm: 6 })
    const start = { consumerGroup: group.name, topic: topic.name, queueId: 0, commitOffset: 0 }
    await session.call('UPDATE_CONSUMER_OFFSET', start)
    const subscriptions = [{ topic, expression: this.expression }]
    const roles = [
      [this.producers, { clientType: ClientType.PRODUCER, publishing: { topics: [topic] } }],
      [
        this.consumers,
        { clientType: ClientType.SIMPLE_CONSUMER, subscription: { group, subscriptions } }
      ]
    ] as const
    for (const [clients, role] of roles) {
      const settings = { ...role, requestTimeout: { seconds: 3 }, userAgent: { language: 1 } }
      await this.compare('Telemetry', settings, async side => {
        const [first] = await clients[side].open('Telemetry', TelemetryCommand.encode({ settings }))
        return TelemetryCommand.decode(first!)
      })
    }
    this.#heartbeats = setInterval(() => this.#keepAlive(), HEARTBEAT_MS)
  }

  /** Both proxies forget a silent client. If a heartbeat fails, the next compared call does too. */
  #keepAlive(): void {
    const beat = (clients: Both<GrpcClient>, heartbeat: object): void => {
      const bytes = UNARY.Heartbeat[0].encode(heartbeat)
      both(side => clients[side].call('Heartbeat', bytes).catch(() => {}))
    }
    beat(this.producers, { clientType: ClientType.PRODUCER })
    beat(this.consumers, { group: this.group, clientType: ClientType.SIMPLE_CONSUMER })
  }

  override async deleteAll(): Promise<void> {
    clearInterval(this.#heartbeats)
    await this.call(this.consumers, 'NotifyClientTermination', () => ({ group: this.group }))
    await this.call(this.producers, 'NotifyClientTermination', () => ({}))
    await super.deleteAll()
  }

  override close(): void {
    clearInterval(this.#heartbeats)
    for (const clients of [this.producers, this.consumers]) both(side => clients[side].close())
  }
}

function anyMessage(environment: GrpcEnvironment, more: object): View {
  const { random, type } = environment
  const isZipped = random.chance(0.03)
  return {
    topic: environment.topic,
    userProperties: anyUserProperties(random, false),
    body: isZipped ? gzipSync(anyBody(random)) : anyBody(random),
    systemProperties: {
      messageId: `01${anyUniqueKey(random)}`,
      tag: random.maybe(random.pick(TAGS), 0.8),
      keys: random.maybe(anyKeys(random)),
      bodyEncoding: isZipped ? Encoding.GZIP : Encoding.IDENTITY,
      messageType: MessageType[type],
      bornTimestamp: {
        seconds: 1_600_000_000 + random.int(0, 1e6),
        nanos: random.int(0, 999) * 1e6
      },
      bornHost: 'producer-host',
      messageGroup: type === 'FIFO' ? random.pick(['a', 'b', '组']) : undefined,
      traceContext: random.maybe('00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01', 0.1),
      ...more
    }
  }
}

/** Sends and returns the entries as they were, before ids and shared offsets are blanked. */
async function send(
  environment: GrpcEnvironment,
  message: View,
  waits: boolean
): Promise<Both<View>> {
  const entries: Record<Side, View> = { theirs: {}, ours: {} }
  await environment.call(
    environment.producers,
    'SendMessage',
    () => ({ messages: [message] }),
    ({ entries: [entry] = [] }, side) => {
      entries[side] = { ...entry }
      if (!waits || entry === undefined) return
      delete entry.offset
      for (const key of ['recallHandle', 'transactionId']) if (key in entry) entry[key] = 'opaque'
    }
  )
  return entries
}

async function publish(environment: GrpcEnvironment): Promise<void> {
  const { random, type, topic, producers } = environment
  if (type === 'DELAY' && random.chance(0.5)) {
    const deliveryTimestamp = {
      seconds: Math.floor(Date.now() / 1000) + random.int(36_000, 72_000)
    }
    const sent = await send(environment, anyMessage(environment, { deliveryTimestamp }), true)
    await environment.call(producers, 'RecallMessage', side => ({
      topic,
      recallHandle: sent[side].recallHandle
    }))
    return
  }
  const overdue = type === 'DELAY' ? { deliveryTimestamp: { seconds: 1_600_000_000 } } : {}
  const message = anyMessage(environment, overdue)
  const sent = await send(environment, message, type === 'TRANSACTION')
  if (type === 'TRANSACTION') {
    const resolution = random.pick([1, 1, 2])
    const { messageId } = message.systemProperties
    await environment.call(producers, 'EndTransaction', side => {
      const { transactionId } = sent[side]
      return { topic, messageId, transactionId, resolution, source: 1 }
    })
    if (resolution === 2) return
  }
  // RocketMQ's proxy confirms a commit before the broker has it.
  environment.wrote(environment.topics[0]!, 0, 1)
  if (type === 'TRANSACTION') await environment.dispatched()
}

/** Returns the number of messages. */
async function receive(
  environment: GrpcEnvironment,
  batchSize = environment.random.int(1, 5)
): Promise<number> {
  const request = (side: Side, longPollingTimeout: object = { nanos: 100_000_000 }): object => ({
    group: environment.group,
    messageQueue: {
      topic: environment.topic,
      id: -1,
      broker: { name: 'broker-a', endpoints: environment.endpoints(side) }
    },
    filterExpression: environment.expression,
    batchSize,
    invisibleDuration: LONG,
    longPollingTimeout
  })
  const poll = async (side: Side, timeout?: object): Promise<View> => {
    const bytes = ReceiveMessageRequest.encode(request(side, timeout))
    const stream = await environment.consumers[side].call('ReceiveMessage', bytes)
    const parts = stream.map(part => ReceiveMessageResponse.decode(part))
    const status = parts.find(part => part.status !== undefined)!.status!
    const messages = parts.flatMap(({ message }) => message ?? [])
    const hasTime = parts.some(part => part.deliveryTimestamp !== undefined)
    return { code: status.code, text: status.message, messages, hasTime }
  }
  await environment.dispatched()
  const startMs = performance.now()
  const polls = both(side => poll(side))
  const received = await environment.compare('ReceiveMessage', request('theirs'), async side => {
    const own = await polls[side]
    if (own.messages.length > 0 || performance.now() - startMs < LATE_POP_MS) return own
    const other = await polls[side === 'ours' ? 'theirs' : 'ours']
    return other.messages.length > 0 ? poll(side, { seconds: 10 }) : own
  })
  for (const [at, { systemProperties }] of received.theirs.messages.entries()) {
    const handle = both(side => received[side].messages[at].systemProperties.receiptHandle)
    environment.received.push({ messageId: systemProperties.messageId, handle })
  }
  return received.theirs.messages.length
}

async function ack(environment: GrpcEnvironment): Promise<void> {
  const { group, topic } = environment
  const messages = environment.received.splice(0, environment.random.int(1, 3))
  if (messages.length === 0) return
  await environment.call(environment.consumers, 'AckMessage', side => ({
    group,
    topic,
    entries: messages.map(({ messageId, handle }) => ({ messageId, receiptHandle: handle[side] }))
  }))
}

async function change(
  environment: GrpcEnvironment,
  message: Received,
  invisibleDuration: object
): Promise<void> {
  const { group, topic } = environment
  const { messageId, handle } = message
  const changed = await environment.call(
    environment.consumers,
    'ChangeInvisibleDuration',
    side => ({
      group,
      topic,
      messageId,
      receiptHandle: handle[side],
      invisibleDuration
    })
  )
  message.handle = both(side => changed[side].receiptHandle)
}

async function extend(environment: GrpcEnvironment): Promise<void> {
  if (environment.received.length > 0 && environment.type !== 'FIFO')
    await change(environment, environment.random.pick(environment.received), LONG)
}

async function redeliver(environment: GrpcEnvironment): Promise<void> {
  if (environment.type === 'FIFO') return
  while ((await receive(environment, 32)) > 0);
  const message = environment.received.pop()
  if (message === undefined) return
  await change(environment, message, { seconds: 1 })
  const retryTopic = popRetryTopic(environment.topic.name, environment.group.name, false)
  environment.created.topics.add(retryTopic)
  await environment.session.filled(retryTopic, 0, ++environment.retries)
  await receive(environment, 32)
}

async function deadLetter(environment: GrpcEnvironment): Promise<void> {
  const { group, topic } = environment
  if (environment.type === 'FIFO' || environment.received.length === 0) return
  const { messageId, handle } = environment.received.pop()!
  environment.created.topics.add(dlqTopic(group.name)).add(`%RETRY%${group.name}`)
  await environment.call(environment.consumers, 'ForwardMessageToDeadLetterQueue', side => ({
    group,
    topic,
    messageId,
    receiptHandle: handle[side],
    deliveryAttempt: 3,
    maxDeliveryAttempts: 3
  }))
  await environment.session.filled(dlqTopic(group.name), 0, ++environment.deadLetters)
  await pullFrom(environment, dlqTopic(group.name), 0, environment.deadLetters - 1, {
    situation: 'sent by gRPC'
  })
}

async function check(environment: GrpcEnvironment): Promise<void> {
  const { random, topic, group, consumers } = environment
  const absent = { name: environment.session.newName('absent') }
  const at = (side: Side): object => ({ topic, endpoints: environment.endpoints(side) })
  const from = Math.max(0, environment.topics[0]!.ends[0]! - 3)
  await random.pick([
    () => environment.call(environment.producers, 'QueryRoute', at),
    () =>
      environment.call(environment.producers, 'QueryRoute', side => ({
        ...at(side),
        topic: absent
      })),
    () => environment.call(consumers, 'QueryAssignment', side => ({ ...at(side), group })),
    () =>
      environment.call(consumers, 'Heartbeat', () => ({
        group,
        clientType: ClientType.SIMPLE_CONSUMER
      })),
    () => pullFrom(environment, topic.name, 0, from, { situation: 'sent by gRPC' })
  ])()
}

export const grpcSteps: Steps<GrpcEnvironment> = [
  [300, publish],
  [60, receive],
  [120, ack],
  [30, extend],
  [2, redeliver],
  [5, deadLetter],
  [50, check]
]
