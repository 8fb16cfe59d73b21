import { Admin, ClientError, Producer } from '../../../src/client/index.ts'
import { type PoppedMessage, PopReader } from '../../helpers/readers.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { CLUSTER } from './cluster.ts'
import type { SimGroup } from './group.ts'
import type { SimProcess } from './machine.ts'
import { isForcible } from './plan.ts'
import { pause, withRetries } from './retry.ts'

export const KEY_TOPIC = 'SimKeys'
const GROUP = 'sim_keys'
const KEYS = 5
const CONSUMERS = 3
const RETRY_MS = 50
const WAIT_MS = 1_000
/** Shortest and longest time for which a key is taken, ms. */
const INVISIBLE_MS = [1_000, 6_000] as const

/** The latest message that a key has delivered. */
interface Head {
  readonly position: number
  /** An acknowledgement was sent, or was confirmed while the consumer had the key for certain. */
  state: 'open' | 'doubtful' | 'done'
}

/**
 * Clients of a topic that is ordered by key. Each key delivers in the order of the log, goes on only
 * after an acknowledgement, repeats nothing that was acknowledged in time, and in the end has
 * delivered everything. keyOrder/ checks more, without a cluster.
 */
export class KeyClients {
  readonly group: SimGroup
  readonly #random: SeededRandom
  readonly #process: SimProcess
  readonly #senders: Promise<void>[] = []
  readonly #closers: { close(): Promise<void> }[] = []
  readonly #sent = new Set<string>()
  readonly #delivered = new Set<string>()
  readonly #heads = new Map<string, Head>()
  #consumer: PopReader | null = null
  #working = true

  constructor(group: SimGroup, random: SeededRandom, process: SimProcess) {
    this.group = group
    this.#random = random
    this.#process = process
  }

  async start(): Promise<void> {
    const options = {
      nameServers: this.group.nameServerAddresses,
      platform: this.#process.platform
    }
    const admin = new Admin(options)
    await this.#withRetries(async () => {
      await this.group.createTopic(admin, KEY_TOPIC, { queues: 2 })
      const topic = { topicName: KEY_TOPIC, readQueueNums: 2, writeQueueNums: 2 }
      for await (const address of admin.eachLeader(CLUSTER)) {
        if (!this.group.hasAddress(address)) continue
        await admin.topics.put(address, { ...topic, attributes: new Map([['order.by', 'KEY']]) })
        await admin.topics.putGroup(address, { groupName: GROUP, retryMaxTimes: 1_000_000 })
      }
    })
    await admin.close()
    const once = { ...options, retryWithinMs: 1 }
    const producer = new Producer({ ...once, producerGroup: 'sim_keys_producer', sendRetries: 0 })
    const consumer = new PopReader({
      ...once,
      group: GROUP,
      topic: KEY_TOPIC,
      orderly: true,
      maxMessages: 1 + this.#random.below(4),
      routePollIntervalMs: 3_000
    })
    for (const client of [producer, consumer]) {
      await this.#withRetries(() => client.start())
      this.#closers.push(client)
    }
    this.#consumer = consumer
    this.#begin(this.#sendSender(producer, this.#random.fork('send')))
    for (let i = 0; i < CONSUMERS; i++) this.#begin(this.#popSender(this.#random.fork(`pop${i}`)))
  }

  async finish(): Promise<void> {
    this.#working = false
    await Promise.all(this.#senders)
  }

  /** Takes all that is left. `gone` returns the bodies that retention has deleted. */
  async settle(gone: () => ReadonlySet<string>): Promise<void> {
    for (;;) {
      if ((await this.#consume(INVISIBLE_MS[1], () => 1)) > 0) continue
      const lost = gone()
      if ([...this.#sent].some(body => !this.#delivered.has(body) && !lost.has(body))) continue
      const store = this.group.running.get(this.group.leader()!)?.store
      if (store?.tables.keyed.usage.total !== 0) continue
      this.group.log.add('KEYS', this.#process.name, `${this.#delivered.size} messages in order`)
      return
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#closers.map(closer => closer.close()))
  }

  #begin(sender: Promise<void>): void {
    this.#senders.push(sender)
    sender.catch(error => this.group.violation(`a client of keys failed: ${String(error)}`))
  }

  #withRetries<T>(run: () => Promise<T>): Promise<T> {
    return withRetries(this.#process, RETRY_MS, run)
  }

  async #sendSender(producer: Producer, random: SeededRandom): Promise<void> {
    for (let sequence = 0; this.#working; ) {
      // The producer uses the queues round robin, so each key is in both.
      await this.#withRetries(async () => {
        const key = `k${random.below(KEYS)}`
        const body = `${key} ${sequence++}`
        await producer.send({ topic: KEY_TOPIC, body, shardingKey: key })
        this.#sent.add(body)
      })
      await pause(this.#process, random.between(20, 20 + 12 * this.group.plan.pauseMs))
    }
  }

  async #popSender(random: SeededRandom): Promise<void> {
    while (this.#working) {
      await this.#consume(Math.round(random.between(...INVISIBLE_MS)), () => random.next())
      await pause(this.#process, random.between(0, 4 * this.group.plan.pauseMs))
    }
  }

  /** Pops once, and resolves to the number of messages. `way` chooses what becomes of each. */
  async #consume(invisibleMs: number, way: () => number): Promise<number> {
    const { scheduler, plan } = this.group
    const consumer = this.#consumer!
    const untilMs = scheduler.nowMs + invisibleMs
    const hasOneTime = !plan.clockDrift && !plan.faults.has('clockJump')
    const isInTime = (): boolean => hasOneTime && scheduler.nowMs < untilMs
    try {
      const messages = await consumer.receive({ invisibleMs, waitMs: WAIT_MS })
      const heads = messages.map(message => this.#saw(message, isInTime()))
      for (const [i, message] of messages.entries()) {
        const chance = way()
        const head = heads[i]!
        if (chance < 0.03) continue
        if (chance < 0.15) await consumer.changeInvisible(message, Math.round(chance * 2_000))
        else {
          if (head.state === 'open') head.state = 'doubtful'
          await consumer.ack(message)
          if (isInTime()) head.state = 'done'
        }
      }
      return messages.length
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      await pause(this.#process, RETRY_MS)
      return 0
    }
  }

  /** Checks a delivery. One that is not `inTime` may have been overtaken on its way. */
  #saw(message: PoppedMessage, inTime: boolean): Head {
    const { checker, plan } = this.group
    const body = message.body.toString()
    const key = body.split(' ')[0]!
    const position = message.commitLogOffset
    const head = this.#heads.get(key) ?? { position: -1, state: 'done' }
    this.#delivered.add(body)
    if (inTime && checker.lossesMs.length === 0) {
      if (position < head.position) this.group.violation(`${body} came after a later message`)
      if (position === head.position && head.state === 'done')
        this.group.violation(`${body} came again after it was acknowledged`)
      // Retention may take a message that is not acknowledged.
      if (position > head.position && head.state === 'open' && !isForcible(plan))
        this.group.violation(`${body} came before its predecessor was acknowledged`)
    }
    if (position < head.position) return { position, state: 'open' }
    if (position > head.position) this.#heads.set(key, { position, state: 'open' })
    return this.#heads.get(key)!
  }
}
