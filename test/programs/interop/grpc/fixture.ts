import { setTimeout as pause } from 'node:timers/promises'
import type { Admin } from '../../../../src/client/index.ts'
import {
  ClientInstance,
  pop,
  resolveOptions,
  tagSubscription
} from '../../../../src/client/parts.ts'
import type { Result } from '../results.ts'
import type { Language } from './languages.ts'
import { ClientProgram, eventually, TIMEOUT_MS } from './program.ts'

export const CLUSTER = 'RaftCluster'
/** First retry delay of all groups, ms. Clients that ignore the policy wait for a second at most. */
export const RETRY_MS = 4_000
/** Time after which no further message is expected, ms. */
export const QUIET_MS = 1_500

export type Role = 'push' | 'simple' | 'lite'

export interface Cluster {
  readonly admin: Admin
  readonly nameServers: string
  readonly endpoint: string
}

export interface TopicOptions {
  readonly queues?: number
  readonly orderBy?: 'QUEUE' | 'KEY'
  readonly retryMaxTimes?: number
}

/** A consumer with its topic, and what a message needs to reach it. */
export interface Reader {
  readonly topic: string
  readonly option: string
  readonly consumer: ClientProgram
}

export interface Scenario {
  readonly title: string
  readonly needs?: NonNullable<Language['lacks']>[number]
  /** Changes the cluster, once for all clients. `run` calls `step` for each of these in order. */
  readonly steps?: readonly ((cluster: Cluster) => Promise<unknown>)[]
  /** Rejects if the scenario fails. Resolves to a fault of the client's, if it met one. */
  run(fixture: Fixture, step: () => Promise<void>): Promise<Result | undefined>
}

/** The topics and programs of one language. Each topic has a group of the same name. */
export class Fixture {
  readonly cluster: Cluster
  readonly language: Language
  readonly #command: string
  readonly #prefix: string
  readonly #programs: ClientProgram[] = []
  readonly #standing = new Map<string, Promise<Reader>>()
  #greetings = 0
  producer!: ClientProgram

  constructor(cluster: Cluster, key: string, language: Language, command: string) {
    this.cluster = cluster
    this.language = language
    this.#command = command
    this.#prefix = `${key}-${process.pid}`
  }

  /** Push, or simple for a client without it. */
  get role(): Role {
    return this.has('push') ? 'push' : 'simple'
  }

  has(feature: NonNullable<Scenario['needs']>): boolean {
    return this.language.lacks?.includes(feature) !== true
  }

  /** Starts a producer that is checked for the topic of `transactions()`. */
  async startProducer(): Promise<ClientProgram> {
    return await this.#start('send', await this.topic('transactions', 'TRANSACTION'))
  }

  startConsumer(role: Role, topic: string, group = topic): Promise<ClientProgram> {
    return this.#start(role, group, topic)
  }

  /** Creates a topic and its group if they are missing. Resolves to their name. */
  async topic(name: string, type: string, options: TopicOptions = {}): Promise<string> {
    const { admin } = this.cluster
    const { queues = 2, orderBy = 'QUEUE', retryMaxTimes = 16 } = options
    const topic = `${this.#prefix}-${name}`
    const exponentialRetryPolicy = { initial: RETRY_MS, max: 4 * RETRY_MS, multiplier: 2 }
    for (const address of await admin.leaders(CLUSTER)) {
      const attributes = new Map([
        ['message.type', type],
        ['order.by', orderBy]
      ])
      const size = { readQueueNums: queues, writeQueueNums: queues }
      await admin.topics.put(address, { topicName: topic, ...size, attributes })
      await admin.topics.putGroup(address, {
        groupName: topic,
        consumeMessageOrderly: type === 'FIFO',
        retryMaxTimes,
        groupRetryPolicy: { type: 'EXPONENTIAL', exponentialRetryPolicy },
        attributes: new Map(type === 'LITE' ? [['+lite.bind.topic', topic]] : [])
      })
    }
    await this.untilRouted(topic)
    return topic
  }

  async untilRouted(topic: string): Promise<void> {
    const endMs = performance.now() + TIMEOUT_MS
    while ((await this.cluster.admin.route(topic).catch(() => null)) === null) {
      if (performance.now() > endMs) throw new Error(`${topic} has no route`)
      await pause(100)
    }
  }

  /** Creates a topic, and resolves when a consumer receives from it. */
  async reader(name: string, type: string, role: Role, option = ''): Promise<Reader> {
    const topic = await this.topic(name, type)
    const reader = { topic, option, consumer: await this.startConsumer(role, topic) }
    await this.greet(reader)
    return reader
  }

  /** Returns the consumer of this role that keeps running through all scenarios. */
  standing(role: Role): Promise<Reader> {
    return role === 'lite'
      ? this.#keep(role, () => this.reader(role, 'LITE', role, ' lite a'))
      : this.#keep(role, () => this.reader(role, 'NORMAL', role))
  }

  /** Returns one for each role that the client has. */
  async allStanding(): Promise<Reader[]> {
    const readers = [await this.standing('simple')]
    for (const role of ['push', 'lite'] as const)
      if (this.has(role)) readers.push(await this.standing(role))
    return readers
  }

  transactions(): Promise<Reader> {
    const start = () => this.reader('transactions', 'TRANSACTION', 'simple', ' end commit')
    return this.#keep('transactions', start)
  }

  /** Sends until a message arrives: a new group, or a client that reconnects, needs a while. */
  async greet({ topic, option, consumer }: Reader): Promise<void> {
    const prefix = `hello${this.#greetings++}-`
    const endMs = performance.now() + TIMEOUT_MS
    for (let i = 0; ; i++) {
      const failure = await this.producer.trySend(topic, `${prefix}${i}${option}`)
      if (await eventually(() => consumer.got(prefix).length > 0, QUIET_MS)) return
      if (performance.now() > endMs || consumer.hasEnded)
        throw new Error(
          `nothing arrives from ${topic}: ${failure ?? consumer.all('problem').at(-1)}`
        )
    }
  }

  /** Starts a topic's group at the first message, and receives that, if any, for `invisibleMs`. */
  async takeAndHang(topic: string, invisibleMs: number, orderly: boolean): Promise<void> {
    const { admin, nameServers } = this.cluster
    const membership = { producerGroups: [], consumer: null }
    const instance = new ClientInstance(resolveOptions({ nameServers }), membership)
    const subscription = tagSubscription(topic, '*', 0)
    const call = { subscription, maxMessages: 1, invisibleMs, waitMs: 0, attemptId: '' }
    for (const { brokerName } of (await admin.route(topic)).brokers)
      await pop(instance, { group: topic, popFrom: 'first', orderly }, { topic, brokerName }, call)
    await instance.close()
  }

  async end(): Promise<void> {
    await Promise.all(this.#programs.map(program => program.end()))
  }

  #keep(name: string, start: () => Promise<Reader>): Promise<Reader> {
    if (!this.#standing.has(name)) this.#standing.set(name, start())
    return this.#standing.get(name)!
  }

  #start(...words: string[]): Promise<ClientProgram> {
    const program = new ClientProgram(this.#command, [this.cluster.endpoint, ...words])
    this.#programs.push(program)
    return program.ready()
  }
}

export function numbered(count: number, prefix: string): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`)
}

/** Resolves to the bodies with this prefix, once there are `count` and no further one follows. */
export async function received(
  consumer: ClientProgram,
  prefix: string,
  count: number
): Promise<string[]> {
  await consumer.until(`${count} of ${prefix}`, () => consumer.got(prefix).length >= count)
  await pause(QUIET_MS)
  return consumer.got(prefix)
}
