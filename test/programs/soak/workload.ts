/**
 * The load of both long runs. A resident client lives as long as the run. Each round adds a
 * visiting client, and topics, groups, keys and lite topics with new names. It sends every kind of
 * message, waits for all of them, and deletes its topics and groups.
 */
import {
  Admin,
  type Client,
  connect,
  DeadLetter,
  type Handler,
  type JobOptions,
  PushConsumer,
  type Topic,
  topic
} from '../../../src/client/index.ts'
import { type Platform, pause } from '../../../src/platform/index.ts'
import { asApplication, asOperator } from '../production/environment.ts'
import { DeliveryChecker, type Payload } from './deliveryChecker.ts'
import { type GatewayPorts, PROTOCOL_TOPICS, PROTOCOLS } from './protocols.ts'

/** Time after which a message counts as lost. It covers faults, expired leases and a busy host. */
const TIMEOUT_MS = 600_000
const POLL_MS = 250
const DELAY_MS = 1_000
const COMPACTED_KEYS = 20

const Jobs = topic<Payload>('Jobs', { queues: 2 })
const Steps = topic<Payload>('Steps', { queues: 1 })
const Pulled = topic<Payload>('Pulled', { queues: 2 })
const Ordered = topic<Payload>('Ordered', { queues: 2 })
const ByKey = topic<Payload>('ByKey', { orderBy: 'key', queues: 2 })
const Urgent = topic<Payload>('Urgent', { priorities: 3 })
const Latest = topic<Payload>('Latest', { compacted: true, queues: 1 })
const Requests = topic<Payload>('Requests', { queues: 1 })
const Chats = topic<Payload>('Chats')

export interface Target {
  readonly cluster: string
  readonly nameServers: string
  readonly ports: GatewayPorts
  readonly platform: Platform
  /** Messages of each kind in a round. */
  readonly perKind: number
}

/** A part of the load that is in progress. */
interface Step {
  readonly name: string
  /** The error of its latest attempt. */
  failure?: unknown
}

export class Workload {
  readonly checker = new DeliveryChecker()
  readonly #target: Target
  readonly #options: Pick<Target, 'nameServers' | 'platform'>
  readonly #admin: Admin
  readonly #receive = (payload: Payload): void => this.checker.receive(payload)
  readonly #steps = new Set<Step>()
  #mq!: Client
  #chats!: PushConsumer
  #puller!: PushConsumer
  #transact!: (payload: Payload, work: () => void) => Promise<unknown>

  constructor(target: Target) {
    this.#target = target
    const { nameServers, platform } = target
    this.#options = { ...asApplication, nameServers, platform }
    this.#admin = new Admin({ ...asOperator, nameServers, platform })
  }

  /** Creates the permanent topics and groups, and starts the resident clients. */
  async start(): Promise<void> {
    for (const name of PROTOCOL_TOPICS) await this.#createTopic(name)
    await this.#createTopic(Chats.name, { '+message.type': 'LITE' })
    const attributes = new Map([['+lite.bind.topic', Chats.name]])
    await this.#atLeader(at => this.#admin.topics.putGroup(at, { groupName: 'chats', attributes }))
    const mq = await connect(this.#options)
    this.#mq = mq
    await this.#consumeJobs(mq)
    for (const each of [ByKey, Urgent, Latest, Ordered]) {
      const orderly = each === Ordered ? { orderly: true } : {}
      await mq.consume(each, { ...groupOf(each), ...orderly }, this.#receive)
    }
    await mq.consume(Steps, groupOf(Steps), (value, { complete }) =>
      complete({ send: [{ topic: Jobs, value }] })
    )
    await mq.respond(Requests, groupOf(Requests), payload => payload)
    this.#chats = await mq.consume(Chats, { group: 'chats', liteTopics: [] }, this.#receive)
    this.#transact = mq.transactional(Jobs, () => true, { producerGroup: 'transactions' })
    await this.#createTopic(Pulled.name)
    this.#puller = await this.#pull(Pulled)
  }

  /** Resolves to the ids of the messages that were lost. Rejects if the cluster stays down. */
  async round(round: number): Promise<string[]> {
    const daily = topic<Payload>(`Daily-${round}`, { queues: 2 })
    const dailyKeys = topic<Payload>(`DailyKeys-${round}`, { orderBy: 'key', queues: 1 })
    const liteTopics = this.#times(number => `chat-${round}-${number}`)
    const visitor = await this.#retrying(() => connect(this.#options))
    // Every other round, it is the resident client that starts and closes the new consumers.
    const host = round % 2 === 0 ? visitor : this.#mq
    const consumers: PushConsumer[] = []
    for (const each of [daily, dailyKeys])
      consumers.push(await this.#retrying(() => host.consume(each, groupOf(each), this.#handle)))
    consumers.push(await this.#retrying(() => this.#pull(daily, 'DailyPullers', round)))
    await this.#retrying(() => this.#consumeJobs(visitor))
    await this.#retrying(() => visitor.consume(ByKey, groupOf(ByKey), this.#receive))
    for (const name of liteTopics) await this.#retrying(() => this.#chats.subscribeLite(name))
    const send = (
      kind: string,
      to: Topic<Payload>,
      options: (id: string, i: number) => JobOptions
    ) =>
      this.#times(i =>
        this.checker.send(kind, value =>
          (i % 2 === 0 ? this.#mq : visitor).send(to, value, options(value.id, i))
        )
      )
    await Promise.all([
      ...send('new topic', daily, id => ({ keys: [id.replace(' ', '-')] })),
      ...send('new topic by key', dailyKeys, id => ({ shardingKey: id })),
      ...send('leased', Jobs, () => ({})),
      ...send('retried', Jobs, () => ({})),
      ...send('dead letter', Jobs, () => ({})),
      ...send('scheduled', Jobs, () => ({ delayMs: DELAY_MS })),
      ...send('delay level', Jobs, () => ({ delayLevel: 1 })),
      ...send('deduplicated', Jobs, id => ({
        deduplicationKey: id,
        deduplicationWindowMs: 60_000
      })),
      ...send('debounced', Jobs, id => ({ deduplicationKey: id, debounceMs: DELAY_MS })),
      ...send('step', Steps, () => ({})),
      ...send('pulled', Pulled, () => ({})),
      ...send('ordered', Ordered, id => ({ shardingKey: id })),
      ...send('by key', ByKey, id => ({ shardingKey: id })),
      ...send('priority', Urgent, (_, i) => ({ priority: i % 3 })),
      ...send('lite', Chats, (_, i) => ({ liteTopic: liteTopics[i]! })),
      // One for each round: a later value of the same key may replace it before it is read.
      this.checker.send('compacted', value =>
        this.#mq.send(Latest, value, { keys: [`key-${round % COMPACTED_KEYS}`] })
      ),
      ...this.#times(() =>
        this.checker.send('transactional', value => this.#transact(value, noop))
      ),
      this.checker.send('request', async value =>
        this.#receive((await visitor.request(Requests, value)) as Payload)
      ),
      this.checker.send('recurring', value =>
        this.#mq.every({ everyMs: DELAY_MS }, Jobs, value, { name: `job-${round}` })
      ),
      this.#step('the cancellation', () => this.#cancel()).catch(noop),
      ...Object.entries(PROTOCOLS).map(([kind, visit]) => {
        const { ports, perKind } = this.#target
        const until = (condition: () => boolean) => this.#until(condition, TIMEOUT_MS / 20)
        const attempt = visit({ ports, perKind, round, until, checker: this.checker })
        // A message that this leaves behind is reported as lost.
        return this.#retrying(attempt, `the ${kind} client`).catch(noop)
      })
    ])
    await this.#until(() => this.checker.isComplete(), TIMEOUT_MS).catch(noop)
    // Dead letters stay until they are resolved.
    await this.#retrying(async () => {
      for await (const letter of this.#mq.deadLetters(groupOf(Jobs).group)) await letter.discard()
    })
    await this.#retrying(() => this.#mq.removeRepeatingJob(Jobs, `job-${round}`))
    for (const name of liteTopics) await this.#retrying(() => this.#chats.unsubscribeLite(name))
    await this.#step('the clients to close', () =>
      Promise.all([...consumers, visitor].map(client => client.close()))
    )
    const groups = [groupOf(daily).group, groupOf(dailyKeys).group, `DailyPullers-${round}`]
    for (const group of groups)
      await this.#atLeader(at => this.#admin.topics.deleteGroup(at, group, true))
    // As in RocketMQ, it is the tool that deletes a group's retry topic.
    for (const name of [daily.name, dailyKeys.name, ...groups.map(group => `%RETRY%${group}`)])
      await this.#retrying(() => this.#admin.deleteTopic(this.#target.cluster, name))
    return this.checker.endRound()
  }

  /** Describes what the start or the current round waits for. */
  waits(): string[] {
    const steps = Array.from(this.#steps, ({ name, failure }) =>
      failure === undefined ? name : `${name}, after ${failure}`
    )
    return [...steps, ...this.checker.waits()]
  }

  async close(): Promise<void> {
    await Promise.all([this.#mq?.close(), this.#puller?.close(), this.#admin.close()])
  }

  readonly #handle: Handler<Payload> = (payload, { attempt, progress }) => {
    if (payload.id.includes('/retried/') && attempt === 1) throw new Error('the first attempt')
    if (payload.id.includes('/leased/')) progress(50)
    this.checker.receive(payload)
    if (payload.id.includes('/dead letter/')) throw new DeadLetter('as planned')
  }

  #consumeJobs(mq: Client): Promise<PushConsumer> {
    const options = { ...groupOf(Jobs), backoff: () => DELAY_MS }
    return mq.consume(Jobs, options, this.#handle)
  }

  /** Starts a consumer that pulls. Only that of a permanent topic counts as a receiver. */
  async #pull({ name }: Topic<Payload>, group = 'Pullers', round?: number): Promise<PushConsumer> {
    const consumer = new PushConsumer({
      ...this.#options,
      group: round === undefined ? group : `${group}-${round}`,
      consumeFrom: 'first',
      listener: messages => {
        if (round !== undefined) return
        for (const message of messages) this.#receive(message.json() as Payload)
      }
    })
    consumer.subscribe(name, '*')
    await consumer.start()
    return consumer
  }

  async #cancel(): Promise<void> {
    const payload = { id: 'cancelled', padding: '' }
    const { messageId } = await this.#mq.send(Jobs, payload, { delayMs: 60_000 })
    await this.#mq.cancel(Jobs, { messageId })
  }

  #createTopic(name: string, attributes = {}): Promise<void> {
    const { cluster } = this.#target
    return this.#retrying(() => this.#admin.createTopic(cluster, name, { queues: 2, attributes }))
  }

  #atLeader(run: (address: string) => Promise<unknown>): Promise<void> {
    return this.#retrying(async () => {
      for await (const address of this.#admin.eachLeader(this.#target.cluster)) await run(address)
    }, String(run))
  }

  #times<T>(make: (number: number) => T): T[] {
    return Array.from({ length: this.#target.perKind }, (_, number) => make(number))
  }

  /** Lists `run` in `waits` until it has settled. */
  #step<T>(name: string, run: (step: Step) => Promise<T>): Promise<T> {
    const step = { name }
    this.#steps.add(step)
    return run(step).finally(() => this.#steps.delete(step))
  }

  #retrying<T>(run: () => Promise<T>, name = String(run)): Promise<T> {
    const { clock } = this.#target.platform
    return this.#step(name, async step => {
      for (const endMs = clock.monotonicMs() + TIMEOUT_MS; ; await pause(clock, DELAY_MS)) {
        try {
          return await run()
        } catch (error) {
          step.failure = error
          if (clock.monotonicMs() > endMs) throw error
        }
      }
    })
  }

  async #until(condition: () => boolean, timeoutMs: number): Promise<void> {
    const { clock } = this.#target.platform
    for (const endMs = clock.monotonicMs() + timeoutMs; !condition(); await pause(clock, POLL_MS))
      if (clock.monotonicMs() > endMs) throw new Error(`not within ${timeoutMs} ms: ${condition}`)
  }
}

function groupOf({ name }: Topic<Payload>): { group: string; consumeFrom: 'first' } {
  return { group: `Of${name}`, consumeFrom: 'first' }
}

function noop(): void {}
