/** One cell of the table: a topic of its own, with one consumer in one state. */
import type { Admin, Client, JobOptions } from '../../../src/client/index.ts'
import type { TopicKind } from '../../../src/protocol/topicKinds.ts'
import { TIMEOUT_MS } from '../../broker/helpers.ts'
import { clientReader, GrpcReader, KEYS, type Reader } from './readers.ts'

export const STATES = ['stopped', 'idle', 'busy', 'paused'] as const
export type State = (typeof STATES)[number]

export const WAYS = ['client', 'orderly client', 'gRPC', 'gRPC FIFO'] as const
export type ConsumerKind = (typeof WAYS)[number]

export const CLUSTER = 'TestCluster'
export const FIRST_GROUP = 'test'

/** What the cells of one command share. */
export interface Fixture {
  readonly address: string
  readonly mq: Client
  readonly admin: Admin
  readonly proxyPort: number
  /** Resolves to the command's output. Rejects with it if the command fails. */
  mqadmin(...argv: string[]): Promise<string>
}

export interface Kind {
  readonly attributes?: string
  readonly prefix?: string
  /** At least one through our client, and one through the gRPC proxy. */
  readonly ways: readonly ConsumerKind[]
  /** Returns the options of a message with this key. */
  options(key: string, writeQueues: number): JobOptions
}

/** The producer's route may still have more queues than the topic. */
const inQueueOf = (key: string, writeQueues: number): JobOptions => ({
  shardingKey: key,
  selectQueue: all => all[key === KEYS[0] ? 0 : Math.min(all.length, writeQueues) - 1]!
})

/** Each key has a queue of its own, so that the first and the last queue are both in use. */
export const KINDS: Readonly<Record<TopicKind, Kind>> = {
  ordinary: { ways: WAYS, options: inQueueOf },
  internal: { prefix: '%DLQ%', ways: ['client', 'gRPC'], options: inQueueOf },
  static: { ways: WAYS, options: inQueueOf },
  lite: {
    attributes: '+message.type=LITE',
    ways: ['orderly client', 'gRPC FIFO'],
    options: liteTopic => ({ liteTopic })
  },
  priority: {
    attributes: '+message.type=PRIORITY',
    ways: ['client', 'gRPC'],
    options: (key, writeQueues) => ({ priority: key === KEYS[0] ? 0 : writeQueues - 1 })
  },
  byKey: { attributes: '+order.by=KEY', ways: ['orderly client', 'gRPC FIFO'], options: inQueueOf },
  compacted: {
    attributes: '+cleanup.policy=COMPACTION',
    ways: ['client', 'gRPC'],
    options: inQueueOf
  }
}

/** Consumed before the command. */
export const OLD = ['a-old', 'b-old']
/** The message that a busy consumer is handling. */
export const HELD = 'a-held'
/** Sent while the consumer is stopped, busy or paused. */
export const BACKLOG = ['a-backlog', 'b-backlog']
/** Dead-lettered at its first delivery. */
export const DEAD = 'a-dead'

export class Cell {
  fixture: Fixture
  readonly kind: TopicKind
  readonly way: ConsumerKind
  readonly state: State
  readonly topic: string
  readonly group: string
  readonly isOrdered: boolean
  /** The values that were delivered since the consumer reached its state. */
  delivered: string[] = []
  /** Message ids by value. */
  readonly ids = new Map<string, string>()
  /** The outcome of a cancellation, which may come after the consumer has fetched the message. */
  cancellation: 'cancelled' | 'tooLate' | 'uncertain' = 'cancelled'
  #writeQueues = 0
  #reader: Reader | null = null
  #release = (): void => {}
  #onDelivery = (): void => {}
  readonly #seen = new Set<string>()

  constructor(fixture: Fixture, kind: TopicKind, way: ConsumerKind, state: State) {
    this.fixture = fixture
    this.kind = kind
    this.way = way
    this.state = state
    this.group = `${kind}-${way.replace(' ', '-')}-${state}`
    this.topic = `${KINDS[kind].prefix ?? ''}T-${this.group}`
    this.isOrdered = way === 'orderly client' || way === 'gRPC FIFO'
  }

  get name(): string {
    return `${this.kind} topic, ${this.state} ${this.way}`
  }

  get backlog(): string[] {
    return this.state === 'idle' ? [] : BACKLOG
  }

  tool(...argv: string[]): Promise<string> {
    return this.fixture.mqadmin(...argv)
  }

  async create(): Promise<void> {
    const { attributes } = KINDS[this.kind]
    await this.setQueues(2, 2, ...(attributes === undefined ? [] : ['-a', attributes]))
  }

  async setQueues(read: number, write: number, ...more: string[]): Promise<void> {
    const argv =
      this.kind === 'static'
        ? ['updateStaticTopic', '-b', FIRST_GROUP, '-qn', `${write}`]
        : ['updateTopic', '-c', CLUSTER, '-r', `${read}`, '-w', `${write}`]
    await this.tool(...argv, ...more, '-t', this.topic)
    this.#writeQueues = write
  }

  async putGroup(admin: Admin = this.fixture.admin): Promise<void> {
    const attributes = new Map(this.kind === 'lite' ? [['+lite.bind.topic', this.topic]] : [])
    const settings = { groupName: this.group, consumeMessageOrderly: this.isOrdered, attributes }
    for (const leader of await admin.leaders(CLUSTER)) await admin.topics.putGroup(leader, settings)
  }

  async send(values: readonly string[]): Promise<void> {
    for (const value of values) {
      const options = { keys: value, ...KINDS[this.kind].options(value[0]!, this.#writeQueues) }
      const { messageId } = await this.fixture.mq.send(this.topic, value, options)
      this.ids.set(value, messageId)
    }
  }

  /** Lets the consumer handle `first`, brings it into its state, and sends the backlog. */
  async prepare(first: readonly string[]): Promise<void> {
    await Promise.all([this.create(), this.putGroup()])
    await this.start()
    await this.send(first)
    await this.receive(first)
    if (this.state === 'stopped') await this.close()
    if (this.state === 'paused') await this.#reader!.pause()
    if (this.state === 'busy') {
      await this.send([HELD])
      await this.receive([HELD])
    }
    await this.#reader?.commit()
    this.delivered = []
    await this.send(this.backlog)
  }

  async start(fixture: Fixture = this.fixture): Promise<void> {
    const { topic, group, isOrdered } = this
    const subscription = { topic, group, isOrdered, isLite: this.kind === 'lite' }
    const brokers = async () =>
      (await fixture.admin.route(topic)).brokers.map(each => each.brokerName)
    this.#reader = this.way.startsWith('gRPC')
      ? await new GrpcReader(fixture.proxyPort, subscription, this.#handle, brokers).start()
      : await clientReader(fixture.mq, subscription, this.#handle)
  }

  /** Ends the consumer's state. */
  async proceed(): Promise<void> {
    this.#release()
    if (this.#reader === null) await this.start()
    else await this.#reader.resume()
  }

  /** Resolves when all values were delivered. Rejects with the missing ones after a timeout. */
  receive(values: readonly string[]): Promise<void> {
    const missing = (): string[] => values.filter(value => !this.delivered.includes(value))
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        const problem = this.#reader instanceof GrpcReader ? this.#reader.problem : ''
        reject(new Error(`not delivered: ${missing()}; delivered: ${this.delivered} ${problem}`))
      }, TIMEOUT_MS)
      this.#onDelivery = () => {
        if (missing().length > 0) return
        clearTimeout(timer)
        resolve()
      }
      this.#onDelivery()
    })
  }

  async close(): Promise<void> {
    this.#release()
    await this.#reader?.close()
    this.#reader = null
  }

  readonly #handle = async (value: string): Promise<boolean> => {
    const isFirst = !this.#seen.has(value)
    this.#seen.add(value)
    const released = new Promise<void>(resolve => {
      if (isFirst && value === HELD) this.#release = resolve
      else resolve()
    })
    this.delivered.push(value)
    this.#onDelivery()
    await released
    return !(isFirst && value === DEAD)
  }
}
