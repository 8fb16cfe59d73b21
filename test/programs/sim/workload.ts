import {
  Admin,
  ClientError,
  type MessageQueue,
  Producer,
  PushConsumer,
  type ReceivedMessage,
  TransactionProducer,
  type TransactionVerdict
} from '../../../src/client/index.ts'
import { QueueReader } from '../../helpers/readers.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { Acknowledged, CommittedSample, Seen } from '../chaos/history.ts'
import { isLeap } from '../chaos/history.ts'
import { CLUSTER, type SimCluster } from './cluster.ts'
import type { Operation, QueueCall, RegisterCall } from './linear.ts'
import type { SimProcess } from './machine.ts'
import { TOPIC } from './plan.ts'
import { pause, withRetries } from './retry.ts'

export const DELAYED_TOPIC = 'SimLater'
export const TRANSACTION_TOPIC = 'SimTransactions'
const GROUP = 'sim_group'
const SHARED_GROUP = 'sim_shared'
export const SHARED_RETRY_TOPIC = `%RETRY%${SHARED_GROUP}`
const REGISTER_GROUP = 'sim_register'
/**
 * Lowest offset of clients that commit arbitrary numbers and expect to read them back. It lies above
 * all epochs: after a fork, R-F3 rightly moves a lower offset that names no message.
 */
export const ARBITRARY_OFFSETS_FROM = 2 ** 52
const QUEUES = 3
const RETRY_MS = 50
const SAMPLE_MS = 300
const DELAY_LEVELS_MAX = 2
const LATER_MS_MIN = 10
const LATER_MS_MAX = 100

/** An acknowledged send, in simulated time. */
export interface TimedAcknowledged extends Acknowledged {
  readonly callMs: number
  readonly returnMs: number
}

interface Transaction {
  readonly verdict: TransactionVerdict
  acknowledged: boolean
}

/** The clients' actions on the cluster, and their observations. */
export class Workload {
  readonly acknowledged: TimedAcknowledged[] = []
  /** When a message was first tried. */
  readonly triedMs = new Map<string, number>()
  readonly delivered: Seen[] = []
  readonly deliveredToShared = new Set<string>()
  readonly committed: CommittedSample[] = []
  readonly delayedAcknowledged: string[] = []
  readonly transactions = new Map<string, Transaction>()
  /** The group's stored offset, by queue. */
  readonly registers = new Map<number, Operation<RegisterCall>[]>()
  readonly ends = new Map<number, Operation<QueueCall>[]>()
  /** Sent back, and not delivered again yet. */
  readonly owedAgain = new Set<string>()
  readonly senderNames: string[] = []
  /** A client sends one message after the other. */
  sends: boolean = false
  /** Deliveries of the orderly consumer, by queue. */
  readonly #delivered = new Map<number, number>()
  failures = 0
  registerReads = 0
  readonly #cluster: SimCluster
  readonly #random: SeededRandom
  readonly #process: SimProcess
  /** Where consumers run; others may run theirs there too. */
  readonly consumerProcess: SimProcess
  readonly #only: ReadonlySet<string> | null
  readonly #senders: Promise<void>[] = []
  readonly #closers: { close(): Promise<void> }[] = []
  #members: readonly PushConsumer[] = []
  #working = true
  #reader: QueueReader | null = null
  #queues: readonly MessageQueue[] = []

  /** `only` names the client loops that run; null means all. */
  constructor(cluster: SimCluster, random: SeededRandom, only: ReadonlySet<string> | null) {
    this.#cluster = cluster
    this.#only = only
    this.#random = random
    this.#process = cluster.spawnClient(0)
    this.consumerProcess = cluster.spawnClient(1)
  }

  get #options(): { nameServers: string; platform: SimProcess['platform'] } {
    return { nameServers: this.#cluster.nameServerAddresses, platform: this.#process.platform }
  }

  #pause(ms: number): Promise<void> {
    return pause(this.#process, ms)
  }

  #withRetries<T>(run: () => Promise<T>): Promise<T> {
    return withRetries(this.#process, RETRY_MS, run, error => {
      this.failures += 1
      this.#cluster.log.add('client', this.#process.name, error.message)
    })
  }

  /** Topics, producers, consumers; the cluster must be whole. */
  async start(): Promise<void> {
    const { plan } = this.#cluster
    const admin = new Admin(this.#options)
    const producer = new Producer({ ...this.#options, group: 'sim_producer' })
    await this.#withRetries(() => producer.start())
    await this.#withRetries(() => admin.createTopic(CLUSTER, TOPIC, { queues: QUEUES }))
    await this.#withRetries(() => admin.createTopic(CLUSTER, DELAYED_TOPIC, { queues: 1 }))
    await this.#withRetries(() => admin.createTopic(CLUSTER, TRANSACTION_TOPIC, { queues: 1 }))
    const reader = new QueueReader({ ...this.#options, group: 'sim_reader' })
    await this.#withRetries(() => reader.start())
    this.#reader = reader
    this.#queues = await this.#withRetries(() => producer.queues(TOPIC))
    if (this.#queues.length !== QUEUES) throw new Error(`${this.#queues.length} queues`)
    const members = [
      this.#consumer(GROUP, message => this.#sawDelivery(message)),
      this.#consumer(SHARED_GROUP, message => this.#sawShared(message)),
      this.#consumer(SHARED_GROUP, message => this.#sawShared(message))
    ]
    this.#members = members
    await Promise.all(members.map(member => this.#withRetries(() => member.start())))
    const registers = [this.#process, this.consumerProcess].map(
      ({ platform }) =>
        new QueueReader({ ...this.#options, platform, group: REGISTER_GROUP, retryWithinMs: 1 })
    )
    const transactions = new TransactionProducer({
      ...this.#options,
      group: 'sim_transactions',
      listener: {
        executeLocal: ({ body }) =>
          this.#random.chance(0.5) ? this.#verdict(String(body)) : 'unknown',
        checkLocal: ({ body }) => this.#verdict(body.toString())
      }
    })
    const clients = [...registers, ...(plan.transactionSenders > 0 ? [transactions] : [])]
    for (const client of clients) await this.#withRetries(() => client.start())
    this.#closers.push(admin, producer, reader, ...clients, ...members)
    for (let sender = 0; sender < plan.senders; sender++) {
      this.#begin(`send${sender}`, random => this.#sender(producer, sender, random))
    }
    for (let i = 0; i < plan.batchSenders; i++) {
      this.#begin(`batch${i}`, random => this.#batchSender(producer, plan.senders + i, random))
    }
    for (let i = 0; i < plan.delaySenders; i++) {
      this.#begin(`delay${i}`, random => this.#delaySender(producer, i, random))
    }
    for (let i = 0; i < plan.transactionSenders; i++) {
      this.#begin(`transaction${i}`, random => this.#transactionSender(transactions, i, random))
    }
    for (const [i, register] of registers.entries()) {
      this.#begin(`register${i}`, random =>
        this.#registerSender(register, this.#queues[0]!, i, random)
      )
      this.#begin(`end${i}`, random => this.#endSender(register, random))
    }
    this.#begin('sample', () => this.#sampleSender(admin))
  }

  /** Creates a topic of one queue for another client. */
  async createTopic(topic: string): Promise<void> {
    const admin = new Admin(this.#options)
    await this.#withRetries(() => admin.createTopic(CLUSTER, topic, { queues: 1 }))
    await admin.close()
  }

  /**
   * Each client loop has its own random generator, so that omitting one does not affect the others.
   */
  #begin(name: string, run: (random: SeededRandom) => Promise<void>): void {
    this.senderNames.push(name)
    if (this.#only?.has(name) === false) return
    this.sends ||= name.startsWith('send')
    const sender = run(this.#random.fork(name))
    this.#senders.push(sender)
    sender.catch((error: unknown) => this.#cluster.violation(`a client failed: ${String(error)}`))
  }

  #verdict(body: string): TransactionVerdict {
    return this.transactions.get(body)?.verdict ?? 'unknown'
  }

  get #nowMs(): number {
    return this.#cluster.scheduler.nowMs
  }

  /** Stops the client loops after their current operation; resolves when each has its response. */
  async finish(): Promise<void> {
    this.#working = false
    await Promise.all(this.#senders)
  }

  async readAll(): Promise<Seen[]> {
    const all: Seen[] = []
    for (const queue of this.#queues) {
      for (const message of await this.#readQueue(queue)) all.push(this.#seen(message))
    }
    return all
  }

  readDelayed(): Promise<ReceivedMessage[]> {
    return this.#readTopic(DELAYED_TOPIC)
  }

  readTransactions(): Promise<ReceivedMessage[]> {
    return this.#readTopic(TRANSACTION_TOPIC)
  }

  async #readTopic(topic: string): Promise<ReceivedMessage[]> {
    const queues = await this.#withRetries(() => this.#reader!.queues(topic))
    const messages: ReceivedMessage[] = []
    for (const queue of queues) messages.push(...(await this.#readQueue(queue)))
    return messages
  }

  /**
   * Returns stored messages that one of the two groups has not received yet, with their position
   * and the group.
   */
  undelivered(stored: readonly Seen[]): string[] {
    const seen = new Set(this.delivered.map(({ body }) => body))
    const all: string[] = []
    for (const { queueId, queueOffset, body } of stored) {
      if (!seen.has(body)) all.push(`${body} at ${queueId}@${queueOffset} for ${GROUP}`)
      if (!this.deliveredToShared.has(body))
        all.push(`${body} at ${queueId}@${queueOffset} for ${SHARED_GROUP}`)
    }
    return all
  }

  /** Returns how many of these were acknowledged, and never reached one of the groups. */
  unconsumed(stored: readonly Seen[]): number {
    const positionOf = (m: Seen | Acknowledged): string => `${m.queueId}@${m.queueOffset}`
    const acknowledged = new Set(this.acknowledged.map(positionOf))
    const seen = new Set(this.delivered.map(({ body }) => body))
    const isConsumed = (body: string): boolean => seen.has(body) && this.deliveredToShared.has(body)
    return stored.filter(m => acknowledged.has(positionOf(m)) && !isConsumed(m.body)).length
  }

  /**
   * For the report of undelivered messages: the queues of each consumer, and the groups' offsets.
   */
  describeConsumers(): string {
    const leader = this.#cluster.leader()
    const tables = leader === null ? null : this.#cluster.running.get(leader)!.store.tables
    const positions = [GROUP, SHARED_GROUP].map(group => {
      const offsets = this.#queues.map(
        ({ queueId }) => `${queueId}@${tables?.consumerOffset(group, TOPIC, queueId)}`
      )
      return `${group} ${offsets.join(' ')}`
    })
    const owners = this.#members.map(
      member =>
        `${member.clientId} ${member.assignment.map(q => `${q.topic.slice(0, 8)}/${q.queueId}`).join(' ')}`
    )
    return [...positions, ...owners].join('; ')
  }

  async close(): Promise<void> {
    await Promise.all(this.#closers.map(closer => closer.close()))
  }

  async #readQueue(queue: MessageQueue): Promise<ReceivedMessage[]> {
    const reader = this.#reader!
    const messages: ReceivedMessage[] = []
    const end = await this.#withRetries(() => reader.maxOffset(queue))
    const first = await this.#withRetries(() => reader.minOffset(queue))
    for (let offset = first; offset < end; ) {
      const page = await this.#withRetries(() => reader.fetch(queue, offset))
      messages.push(...page.messages)
      if (page.nextOffset <= offset) await this.#pause(RETRY_MS)
      offset = page.nextOffset
    }
    return messages
  }

  #consumer(group: string, saw: (message: ReceivedMessage) => boolean): PushConsumer {
    const { platform } = this.consumerProcess
    const consumer = new PushConsumer({
      nameServers: this.#cluster.nameServerAddresses,
      platform,
      group,
      consumeFrom: 'first',
      orderly: this.#cluster.plan.orderly,
      persistIntervalMs: 500,
      pullSuspendMs: 2_000,
      rebalanceIntervalMs: 3_000,
      routePollIntervalMs: 3_000,
      listener: (messages, context) => {
        context.delayLevel = 1
        if (messages.every(message => saw(message))) return 'done'
        // An orderly queue is suspended this long; with the default of 1 s, it would be for most of
        // the run.
        context.suspendMs = LATER_MS_MIN + this.#random.below(LATER_MS_MAX - LATER_MS_MIN)
        return 'later'
      }
    })
    consumer.subscribe(TOPIC)
    return consumer
  }

  #sawDelivery(message: ReceivedMessage): boolean {
    const seen = this.#seen(message)
    this.delivered.push(seen)
    const { queueId, queueOffset } = seen
    const highest = this.#delivered.get(queueId) ?? -1
    this.#delivered.set(queueId, Math.max(highest, queueOffset))
    const { plan, checker } = this.#cluster
    const isGap = queueOffset > highest + 1 && queueOffset > checker.trimmedTo(TOPIC, queueId)
    if (
      plan.orderly &&
      isGap &&
      !isLeap(highest + 1, queueOffset) &&
      checker.lossesMs.length === 0
    ) {
      this.#cluster.violation(
        `an orderly consumer got ${queueId}@${queueOffset} behind ${queueId}@${highest}`
      )
    }
    return true
  }

  /** False: to be delivered again. */
  #sawShared(message: ReceivedMessage): boolean {
    const { body } = this.#seen(message)
    this.owedAgain.delete(body)
    const isFirst = !this.deliveredToShared.has(body)
    this.deliveredToShared.add(body)
    if (!isFirst || !this.#random.chance(this.#cluster.plan.laterShare)) return true
    this.owedAgain.add(body)
    return false
  }

  /** The padding after the name is known, so that a changed byte is detected. */
  #seen({ queue, queueOffset, body }: ReceivedMessage): Seen {
    return { queueId: queue.queueId, queueOffset, body: nameOf(body) }
  }

  #body(sender: number, sequence: number, random: SeededRandom): string {
    const { bodyBytesMax } = this.#cluster.plan
    return padded(`${sender}:${sequence}`, 8 + random.below(bodyBytesMax))
  }

  async #sender(producer: Producer, sender: number, random: SeededRandom): Promise<void> {
    const queue = this.#queues[sender % QUEUES]!
    for (let sequence = 0; this.#working; sequence += 1) {
      const body = this.#body(sender, sequence, random)
      const callMs = this.#nowMs
      this.triedMs.set(`${sender}:${sequence}`, callMs)
      const { queueOffset } = await this.#withRetries(() =>
        producer.send({ topic: TOPIC, body, keys: `k${sender}` }, { queue })
      )
      this.#acknowledged(sender, sequence, queue, queueOffset, callMs)
      await this.#pause(random.between(0, 2 * this.#cluster.plan.pauseMs))
    }
  }

  #acknowledged(
    sender: number,
    sequence: number,
    { queueId }: MessageQueue,
    queueOffset: number,
    callMs: number
  ): void {
    const atMs = this.#process.platform.clock.monotonicMs()
    const returnMs = this.#nowMs
    this.acknowledged.push({
      sender,
      sequence,
      queueId,
      queueOffset,
      atMs,
      callMs,
      returnMs
    })
  }

  async #batchSender(producer: Producer, sender: number, random: SeededRandom): Promise<void> {
    const queue = this.#queues[sender % QUEUES]!
    for (let sequence = 0; this.#working; ) {
      const count = 1 + random.below(6)
      const first = sequence
      const callMs = this.#nowMs
      const messages = Array.from({ length: count }, (_, i) => ({
        topic: TOPIC,
        body: this.#body(sender, first + i, random)
      }))
      for (let i = 0; i < count; i++) this.triedMs.set(`${sender}:${first + i}`, callMs)
      const { queueOffset } = await this.#withRetries(() => producer.sendBatch(messages, { queue }))
      for (let i = 0; i < count; i++) {
        this.#acknowledged(sender, first + i, queue, queueOffset + i, callMs)
      }
      sequence += count
      await this.#pause(random.between(0, 2 * this.#cluster.plan.pauseMs))
    }
  }

  async #delaySender(producer: Producer, sender: number, random: SeededRandom): Promise<void> {
    for (let sequence = 0; this.#working; sequence += 1) {
      const body = `${sender}:${sequence}`
      const delayLevel = 1 + random.below(DELAY_LEVELS_MAX)
      await this.#withRetries(() => producer.send({ topic: DELAYED_TOPIC, body, delayLevel }))
      this.delayedAcknowledged.push(body)
      await this.#pause(random.between(0, 10 * this.#cluster.plan.pauseMs))
    }
  }

  /**
   * Each local transaction has a predetermined outcome; half of them report it only when the broker
   * checks.
   */
  async #transactionSender(
    producer: TransactionProducer,
    sender: number,
    random: SeededRandom
  ): Promise<void> {
    for (let sequence = 0; this.#working; sequence += 1) {
      const body = `${sender}:${sequence}`
      const transaction: Transaction = {
        verdict: random.chance(0.6) ? 'commit' : 'rollback',
        acknowledged: false
      }
      this.transactions.set(body, transaction)
      await this.#withRetries(() => producer.sendInTransaction({ topic: TRANSACTION_TOPIC, body }))
      transaction.acknowledged = true
      await this.#pause(random.between(0, 10 * this.#cluster.plan.pauseMs))
    }
  }

  /** Two clients write and read one stored offset; what they saw is checked at the end. */
  async #registerSender(
    consumer: QueueReader,
    queue: MessageQueue,
    sender: number,
    random: SeededRandom
  ): Promise<void> {
    const history: Operation<RegisterCall>[] = this.registers.get(queue.queueId) ?? []
    this.registers.set(queue.queueId, history)
    for (let next = 1; this.#working; ) {
      if (random.chance(0.5)) {
        await this.#withRetries(async () => {
          const value = ARBITRARY_OFFSETS_FROM + 2 * next++ + sender
          const call: RegisterCall = { kind: 'write', value }
          const callMs = this.#nowMs
          try {
            await consumer.commitOffset(queue, call.value)
          } catch (error) {
            history.push({ callMs, returnMs: null, call })
            throw error
          }
          history.push({ callMs, returnMs: this.#nowMs, call })
        })
      } else {
        let callMs = 0
        const value = await this.#withRetries(() => {
          callMs = this.#nowMs
          return consumer.committed(queue)
        })
        this.registerReads += 1
        const call: RegisterCall = { kind: 'read', value: value ?? 0 }
        history.push({ callMs, returnMs: this.#nowMs, call })
      }
      await this.#pause(random.between(0, 4 * this.#cluster.plan.pauseMs))
    }
  }

  async #endSender(consumer: QueueReader, random: SeededRandom): Promise<void> {
    while (this.#working) {
      const queue = random.pick(this.#queues)
      let callMs = 0
      const offset = await this.#withRetries(() => {
        callMs = this.#nowMs
        return consumer.maxOffset(queue)
      })
      const history = this.ends.get(queue.queueId) ?? []
      this.ends.set(queue.queueId, history)
      history.push({ callMs, returnMs: this.#nowMs, call: { kind: 'end', offset } })
      await this.#pause(random.between(0, 8 * this.#cluster.plan.pauseMs))
    }
  }

  /** Returns the term in which the broker at `address` leads the group now, or null. */
  #termLedAt(address: string): number | null {
    const leader = this.#cluster.leader()
    if (leader === null || !address.startsWith(`${leader.ip}:`)) return null
    return this.#cluster.running.get(leader)!.store.raft.status().term
  }

  /**
   * Samples the group's offsets from the leader's statistics. Every member serves statistics from
   * the entries that it has applied, and a route may still name one that has restarted, so a sample
   * counts only if its broker led from the request to the response.
   */
  async #sampleSender(admin: Admin): Promise<void> {
    while (this.#working) {
      try {
        const [address] = await admin.leaders(CLUSTER)
        if (address !== undefined) {
          const term = this.#termLedAt(address)
          const stats = await admin.offsets.consumeStats(address, GROUP, TOPIC)
          const isCurrent = term !== null && term === this.#termLedAt(address)
          for (const [{ queueId }, { consumerOffset }] of stats.offsetTable) {
            if (isCurrent && consumerOffset >= 0)
              this.committed.push({ queueId, offset: consumerOffset })
          }
        }
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
      }
      await this.#pause(SAMPLE_MS)
    }
  }
}

/** Returns the name in a body of the senders, if it is intact. */
export function nameOf(body: Buffer): string {
  const text = body.toString('latin1')
  const name = text.slice(0, text.indexOf(' '))
  return padded(name, body.length) === text ? name : `damaged ${text.slice(0, 40)}`
}

/** Longer than any body. */
const PADDING = Array.from({ length: 65_536 }, (_, i) =>
  String.fromCharCode(97 + ((Math.imul(i + 1, 2_654_435_761) >>> 16) % 26))
).join('')

/** Each name has its own position in the padding. */
function padded(name: string, length: number): string {
  let hash = name.length
  for (let i = 0; i < name.length; i++) hash = (hash * 31 + name.charCodeAt(i)) >>> 0
  const from = hash % (PADDING.length / 2)
  const missing = Math.max(0, length - name.length - 1)
  return `${name} ${PADDING.slice(from, from + missing)}`
}
