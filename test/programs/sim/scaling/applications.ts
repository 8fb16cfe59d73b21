import {
  type Client,
  connect,
  DeadLetter,
  type Delivery,
  type MessageQueue,
  PushConsumer,
  RetryLater,
  TransactionProducer,
  topic
} from '../../../../src/client/index.ts'
import { QueueReader } from '../../../helpers/readers.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import { describe, type SimCluster } from '../cluster.ts'
import type { SimProcess } from '../machine.ts'
import { pause, withRetries } from '../retry.ts'
import { CALM_MS, Waits } from '../waits.ts'

/** Workers consume `Jobs`, and a push consumer `Events`. Nobody reads `Unread` before the end. */
export const ORDINARY_TOPICS = ['Jobs', 'Events', 'Unread']
/** Topics that stay at the first group until it is drained, with their attributes. */
export const ORDERED_TOPICS = {
  ByKey: '+order.by=KEY',
  Fifo: '+message.type=FIFO',
  Values: '+cleanup.policy=COMPACTION'
}
/** An ordered topic that is created when the cluster has all its groups. */
export const SPANNING_TOPIC = 'Spanning'
const VALUES = topic('Values', { compacted: true })
const JOBS = ['plain', 'step', 'soon', 'scheduled', 'retried', 'postponed', 'dead']
const EVENTS = ['event', 'level', 'returned', 'commit', 'checked', 'rollback']
const KEYS = 6
const RETRY_MS = 500
const PAUSE_MS_MAX = 2_000
/** Longer than a run with its clock faults, so that a drain cannot wait for it. */
const FAR_MS = 12 * 3_600_000

/**
 * Clients that follow the routes, and leave each kind of pending work at every group. Their checks
 * use no offsets, because a message may move. A message is a text that begins with its kind.
 */
export class Applications {
  readonly names: string[] = []
  acknowledged = 0
  duplicates = 0
  readonly #cluster: SimCluster
  readonly #process: SimProcess
  readonly #random: SeededRandom
  readonly #only: ReadonlySet<string> | null
  readonly #options
  readonly #loops: Promise<void>[] = []
  readonly #owed = new Set<string>()
  readonly #arrived = new Set<string>()
  readonly #failedOnce = new Set<string>()
  /** Highest number that has arrived, by topic and key. */
  readonly #heads = new Map<string, number>()
  /** Last acknowledged value of each compacted key. */
  readonly #values = new Map<string, string>()
  #mq!: Client
  #isSending = true

  /** `only` names the senders that run; null means all. */
  constructor(
    cluster: SimCluster,
    process: SimProcess,
    random: SeededRandom,
    only: ReadonlySet<string> | null
  ) {
    this.#cluster = cluster
    this.#process = process
    this.#random = random
    this.#only = only
    this.#options = {
      nameServers: cluster.nameServerAddresses,
      platform: process.platform,
      logger: cluster.loggerOf(process),
      routePollIntervalMs: random.pick([5_000, 10_000, 30_000])
    }
  }

  async start(): Promise<void> {
    const mq = await connect(this.#options)
    this.#mq = mq
    await mq.every({ everyMs: 5_000 }, 'Jobs', 'tick', { name: 'tick', missedTicks: 'skip' })
    await this.#startJobs()
    await this.#startEvents()
    await this.startOrdered('ByKey')
    await this.startOrdered('Fifo')
    this.#repeat('Unread', number => this.#send(`unread ${number}`, v => mq.send('Unread', v)))
    this.#repeat('Values', async (number, random) => {
      // Keys fall out of use, so that no later send hides the loss of a value.
      const key = `k${Math.floor(number / KEYS) + random.below(KEYS)}`
      const value = `value ${key} ${number}`
      await this.#send(value, () => mq.send(VALUES, value, { keys: key }))
      this.#owed.delete(this.#values.get(key) ?? '')
      this.#values.set(key, value)
    })
  }

  /** Starts a sender that numbers each key's messages, and a consumer that checks their order. */
  async startOrdered(name: string): Promise<void> {
    await this.#mq.consume(name, { ...consumerOptions(name), orderly: true }, async value => {
      const [, key, number] = String(value).split(' ')
      const head = this.#heads.get(`${name} ${key}`) ?? -1
      if (Number(number) > head + 1) this.#cluster.violation(`${value} overtook ${head + 1}`)
      // Only a backlog can be overtaken.
      await pause(this.#process, this.#random.skewed(20, 2 * PAUSE_MS_MAX))
      const now = this.#heads.get(`${name} ${key}`) ?? -1
      this.#heads.set(`${name} ${key}`, Math.max(now, Number(number)))
      this.#arrive(String(value))
    })
    const numbers = Array.from({ length: KEYS }, () => 0)
    let length: number | undefined
    this.#repeat(name, (_, random) => {
      const key = random.below(KEYS)
      let offered: readonly MessageQueue[] = []
      const selectQueue = (queues: readonly MessageQueue[]): MessageQueue => {
        offered = queues
        return queues[key % queues.length]!
      }
      const send = async (value: string): Promise<void> => {
        await this.#mq.send(name, value, { shardingKey: `k${key}`, selectQueue })
        // While all its groups are missing, a topic has no route, and the template's queues are
        // offered. Their groups must reject the send.
        length ??= offered.length
        if (offered.length !== length)
          this.#cluster.violation(
            `the keys of ${name} move: its queues are at ${offered.map(q => q.brokerName)}`
          )
      }
      return this.#send(`${name} k${key} ${numbers[key]!++}`, send)
    })
  }

  /** Sends once to each ordered topic, as an application does that starts now. Sends may fail. */
  async sendAsNewClient(): Promise<void> {
    const mq = await this.#retrying(() => connect({ ...this.#options, retryWithinMs: 1_000 }))
    const options = { keys: 'new', shardingKey: 'new' }
    const names = Object.keys(ORDERED_TOPICS)
    await Promise.allSettled(names.map(name => mq.send(name, `${name} new 0`, options)))
    await mq.close()
  }

  /** Ends the sends. Rejects unless everything that was acknowledged arrives, or is still listed. */
  async check(): Promise<void> {
    const { scheduler } = this.#cluster
    const wait = new Waits(scheduler)
    const mq = this.#mq
    const arrival = (kinds: RegExp, list = async () => {}): Promise<void> => {
      const missing = () => [...this.#owed].filter(v => kinds.test(v) && !this.#arrived.has(v))
      const hasAll = async (): Promise<boolean> => {
        await scheduler.delay(RETRY_MS)
        await wait.within(CALM_MS, 'messages can be listed', this.#retrying(list))
        return missing().length === 0
      }
      return wait.until('messages arrive:', hasAll, () => missing().slice(0, 8).join(', '))
    }
    this.#isSending = false
    await wait.within(CALM_MS, 'every send ends', Promise.all(this.#loops))
    await arrival(/^(unread|value) /, () => this.#readStored())
    await arrival(/^(postponed|dead) /, async () => {
      for (const { value } of await mq.retrying('Jobs', 'Jobs', { limit: 1_000 }))
        if (String(value).startsWith('postponed')) this.#arrived.add(String(value))
      for await (const { value } of mq.deadLetters('Jobs', 'Jobs'))
        if (String(value).startsWith('dead')) this.#arrived.add(String(value))
    })
    const early = [...this.#arrived].find(value => value.startsWith('scheduled'))
    if (early !== undefined) throw new Error(`${early} arrived early`)
    await arrival(/^(commit|checked) /)
    this.#cluster.jump(2 * FAR_MS)
    this.#arrived.delete('tick')
    this.#owed.add('tick')
    await arrival(/./)
  }

  async #startJobs(): Promise<void> {
    const mq = this.#mq
    await mq.consume('Jobs', consumerOptions('Jobs'), (_, delivery) => this.#work(delivery))
    this.#repeat('Jobs', async (number, random) => {
      const kind = random.pick(JOBS)
      const delayMs = kind === 'scheduled' ? FAR_MS : 1 + random.below(10_000)
      const options = kind === 'scheduled' || kind === 'soon' ? { delayMs } : {}
      await this.#send(`${kind} ${number}`, value => mq.send('Jobs', value, options))
    })
  }

  async #work(delivery: Delivery): Promise<void> {
    const value = String(delivery.value)
    await pause(this.#process, this.#random.skewed(1, PAUSE_MS_MAX))
    if (value.startsWith('dead')) throw new DeadLetter('planned')
    if (value.startsWith('postponed')) throw new RetryLater({ afterMs: FAR_MS })
    if (value.startsWith('retried') && this.#failsOnce(value))
      throw new RetryLater({ afterMs: 3_000 })
    if (value.startsWith('step')) await delivery.complete({ send: [{ topic: 'Events', value }] })
    else this.#arrive(value)
  }

  async #startEvents(): Promise<void> {
    const consumer = new PushConsumer({
      ...this.#options,
      ...consumerOptions('Events'),
      listener: ([message], context) => {
        const value = String(message!.json())
        context.delayLevel = 2
        if (value.startsWith('returned') && this.#failsOnce(value)) return 'later'
        this.#arrive(value)
        return 'done'
      }
    })
    consumer.subscribe('Events')
    await consumer.start()
    const producer = new TransactionProducer({
      ...this.#options,
      producerGroup: 'transactions',
      listener: {
        executeLocal: ({ body }) => (String(body).includes('commit') ? 'commit' : 'unknown'),
        checkLocal: ({ body }) => (String(body).includes('rollback') ? 'rollback' : 'commit')
      }
    })
    await producer.start()
    this.#repeat('Events', async (number, random) => {
      const kind = random.pick(EVENTS)
      await this.#send(`${kind} ${number}`, value =>
        /commit|checked|rollback/.test(kind)
          ? producer.sendInTransaction({ topic: 'Events', body: JSON.stringify(value) })
          : this.#mq.send('Events', value, kind === 'level' ? { delayLevel: 2 } : {})
      )
      this.#owed.delete(`rollback ${number}`)
    })
  }

  /** Reads the topics without consumers. Only a compacted key's last value counts. */
  async #readStored(): Promise<void> {
    const reader = new QueueReader({ ...this.#options, group: 'reader' })
    await reader.start()
    const last = new Map<string, string>()
    for (const name of ['Unread', 'Values'])
      for (const queue of await reader.queues(name)) {
        const end = await reader.maxOffset(queue)
        for (let offset = 0; offset < end; ) {
          const page = await reader.fetch(queue, offset)
          for (const value of page.messages.map(message => String(message.json())))
            last.set(value.split(' ')[1]!, value)
          offset = page.nextOffset
        }
      }
    for (const value of last.values()) this.#arrived.add(value)
    await reader.close()
  }

  #failsOnce(value: string): boolean {
    const isFirst = !this.#failedOnce.has(value)
    this.#failedOnce.add(value)
    return isFirst
  }

  #arrive(value: string): void {
    if (value.startsWith('rollback')) this.#cluster.violation(`${value} was delivered`)
    if (this.#arrived.has(value) && value !== 'tick') this.duplicates += 1
    this.#arrived.add(value)
  }

  async #send(value: string, send: (value: string) => Promise<unknown>): Promise<void> {
    await this.#retrying(() => send(value))
    this.acknowledged += 1
    this.#owed.add(value)
  }

  #retrying<T>(run: () => Promise<T>): Promise<T> {
    const { log } = this.#cluster
    const { name } = this.#process
    return withRetries(this.#process, RETRY_MS, run, error =>
      log.add('client', name, error.message)
    )
  }

  #repeat(name: string, send: (number: number, random: SeededRandom) => Promise<void>): void {
    this.names.push(name)
    if (this.#only?.has(name) === false) return
    const random = this.#random.fork(name)
    const loop = async (): Promise<void> => {
      for (let number = 0; this.#isSending; number++) {
        await send(number, random)
        await pause(this.#process, random.between(0, PAUSE_MS_MAX))
      }
    }
    this.#loops.push(loop().catch(error => this.#cluster.violation(describe(error))))
  }
}

function consumerOptions(group: string) {
  return {
    group,
    consumeFrom: 'first'
  } as const
}
