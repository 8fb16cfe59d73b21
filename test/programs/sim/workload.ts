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
import type { Acknowledged, Seen } from '../chaos/history.ts'
import { isLeap } from '../chaos/history.ts'
import { CLUSTER, type SimCluster } from './cluster.ts'
import type { SimGroup } from './group.ts'
import { History } from './history.ts'
import type { Operation, RegisterCall } from './linear.ts'
import type { SimProcess } from './machine.ts'
import { isForcible, TOPIC } from './plan.ts'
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
const REREAD_MS = 200
const DELAY_LEVELS_MAX = 2
const LATER_MS_MIN = 10
const LATER_MS_MAX = 100

/** The clients whose topics span all broker groups, and their observations. */
export class Workload {
  /** One for each broker group. */
  readonly histories: readonly History[]
  readonly deliveredToShared = new Set<string>()
  /** Outcomes of the local transactions, by body. */
  readonly transactions = new Map<string, TransactionVerdict>()
  /** Sent back, and not delivered again yet. */
  readonly owedAgain = new Set<string>()
  readonly senderNames: string[] = []
  failures = 0
  registerReads = 0
  /** Statistics that came from a member that did not lead. */
  ignoredSamples = 0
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

  /** `only` names the client loops that run; null means all. */
  constructor(
    cluster: SimCluster,
    groups: readonly SimGroup[],
    random: SeededRandom,
    only: ReadonlySet<string> | null
  ) {
    this.#cluster = cluster
    this.histories = groups.map(group => new History(group))
    this.#only = only
    this.#random = random
    this.#process = cluster.spawnClient(0)
    this.consumerProcess = cluster.spawnClient(1)
  }

  get #options(): { nameServers: string; platform: SimProcess['platform'] } {
    return { nameServers: this.#cluster.nameServerAddresses, platform: this.#process.platform }
  }

  #historyOf({ brokerName }: MessageQueue): History {
    return this.histories.find(({ group }) => group.name === brokerName)!
  }

  /** Takes the groups in turn. */
  #historyAt(turn: number): History {
    return this.histories[turn % this.histories.length]!
  }

  #queueOf(sender: number): MessageQueue {
    return this.#historyAt(sender).queues[Math.floor(sender / this.histories.length) % QUEUES]!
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
    const producer = new Producer({ ...this.#options, producerGroup: 'sim_producer' })
    await this.#withRetries(() => producer.start())
    // A topic is created only in the groups that have registered.
    while (
      plan.groups > 1 &&
      (await this.#withRetries(() => admin.leaders(CLUSTER))).length < plan.groups
    )
      await this.#pause(RETRY_MS)
    await this.#withRetries(() => admin.createTopic(CLUSTER, TOPIC, { queues: QUEUES }))
    await this.#withRetries(() => admin.createTopic(CLUSTER, DELAYED_TOPIC, { queues: 1 }))
    await this.#withRetries(() => admin.createTopic(CLUSTER, TRANSACTION_TOPIC, { queues: 1 }))
    const reader = new QueueReader({ ...this.#options, group: 'sim_reader' })
    await this.#withRetries(() => reader.start())
    this.#reader = reader
    const queues = await this.#withRetries(() => producer.queues(TOPIC))
    if (queues.length !== QUEUES * plan.groups) throw new Error(`${queues.length} queues`)
    for (const history of this.histories)
      history.queues = queues.filter(({ brokerName }) => brokerName === history.group.name)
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
      producerGroup: 'sim_transactions',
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
      this.#begin(`register${i}`, random => this.#registerSender(register, i, random))
      this.#begin(`end${i}`, random => this.#endSender(register, random))
    }
    this.#begin('sample', () => this.#sampleSender(admin))
    if (plan.caches === null) return
    for (const history of this.histories)
      this.#begin(`reread${history.group.suffix}`, random => this.#rereader(history, random))
  }

  /** Creates a topic of one queue for another client. */
  async createTopic(group: SimGroup, topic: string): Promise<void> {
    const admin = new Admin(this.#options)
    await this.#withRetries(() => group.createTopic(admin, topic, { queues: 1 }))
    await admin.close()
  }

  /**
   * Each client loop has its own random generator, so that omitting one does not affect the others.
   */
  #begin(name: string, run: (random: SeededRandom) => Promise<void>): void {
    this.senderNames.push(name)
    if (this.#only?.has(name) === false) return
    const sender = run(this.#random.fork(name))
    this.#senders.push(sender)
    sender.catch((error: unknown) => this.#cluster.violation(`a client failed: ${String(error)}`))
  }

  #verdict(body: string): TransactionVerdict {
    return this.transactions.get(body) ?? 'unknown'
  }

  get #nowMs(): number {
    return this.#cluster.scheduler.nowMs
  }

  /** Stops the client loops after their current operation; resolves when each has its response. */
  async finish(): Promise<void> {
    this.#working = false
    await Promise.all(this.#senders)
  }

  async readAll({ queues }: History): Promise<Seen[]> {
    const all: Seen[] = []
    for (const queue of queues) {
      for (const message of await this.#readQueue(queue)) all.push(this.#seen(message))
    }
    return all
  }

  /** Reads the group's queues of a topic. */
  async readTopic(group: SimGroup, topic: string): Promise<ReceivedMessage[]> {
    const queues = await this.#withRetries(async () => {
      const all = await this.#reader!.queues(topic)
      const own = all.filter(({ brokerName }) => brokerName === group.name)
      if (own.length === 0) throw new ClientError('NO_ROUTE', `${topic} lacks ${group.name}`)
      return own
    })
    const messages: ReceivedMessage[] = []
    for (const queue of queues) messages.push(...(await this.#readQueue(queue)))
    return messages
  }

  /**
   * Returns stored messages that one of the two groups has not received yet, with their position
   * and the group.
   */
  undelivered(history: History, stored: readonly Seen[]): string[] {
    const seen = new Set(history.delivered.map(({ body }) => body))
    const all: string[] = []
    for (const { queueId, queueOffset, body } of stored) {
      if (!seen.has(body)) all.push(`${body} at ${queueId}@${queueOffset} for ${GROUP}`)
      if (!this.deliveredToShared.has(body))
        all.push(`${body} at ${queueId}@${queueOffset} for ${SHARED_GROUP}`)
    }
    return all
  }

  /** Returns how many of these were acknowledged, and never reached one of the groups. */
  unconsumed(history: History, stored: readonly Seen[]): number {
    const positionOf = (m: Seen | Acknowledged): string => `${m.queueId}@${m.queueOffset}`
    const acknowledged = new Set(history.acknowledged.map(positionOf))
    const seen = new Set(history.delivered.map(({ body }) => body))
    const isConsumed = (body: string): boolean => seen.has(body) && this.deliveredToShared.has(body)
    return stored.filter(m => acknowledged.has(positionOf(m)) && !isConsumed(m.body)).length
  }

  /**
   * For the report of undelivered messages: the queues of each consumer, and the groups' offsets.
   */
  describeConsumers(history: History): string {
    const leader = history.group.leader()
    const tables = leader === null ? null : history.group.running.get(leader)!.store.tables
    const positions = [GROUP, SHARED_GROUP].map(group => {
      const offsets = history.queues.map(
        ({ queueId }) => `${queueId}@${tables?.consumerOffset(group, TOPIC, queueId)}`
      )
      return `${group} ${offsets.join(' ')}`
    })
    const owners = this.#members.map(
      member =>
        `${member.clientId} ${member.assignment.map(q => `${q.topic.slice(0, 8)}/${q.brokerName}/${q.queueId}`).join(' ')}`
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
    const { group, delivered, highestDelivered } = this.#historyOf(message.queue)
    delivered.push(seen)
    const { queueId, queueOffset } = seen
    const highest = highestDelivered.get(queueId) ?? -1
    highestDelivered.set(queueId, Math.max(highest, queueOffset))
    const { plan, checker } = group
    const deletedTo = isForcible(plan) ? checker.trimmedTo(TOPIC, queueId) : 0
    const isGap = queueOffset > highest + 1 && queueOffset > deletedTo
    if (
      plan.orderly &&
      isGap &&
      !isLeap(highest + 1, queueOffset) &&
      checker.lossesMs.length === 0
    ) {
      group.violation(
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
    const queue = this.#queueOf(sender)
    const history = this.#historyOf(queue)
    history.sends = true
    for (let sequence = 0; this.#working; sequence += 1) {
      const body = this.#body(sender, sequence, random)
      const callMs = this.#nowMs
      history.triedMs.set(`${sender}:${sequence}`, callMs)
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
    queue: MessageQueue,
    queueOffset: number,
    callMs: number
  ): void {
    const atMs = this.#process.platform.clock.monotonicMs()
    const returnMs = this.#nowMs
    this.#historyOf(queue).acknowledged.push({
      sender,
      sequence,
      queueId: queue.queueId,
      queueOffset,
      atMs,
      callMs,
      returnMs
    })
  }

  async #batchSender(producer: Producer, sender: number, random: SeededRandom): Promise<void> {
    const queue = this.#queueOf(sender)
    const history = this.#historyOf(queue)
    for (let sequence = 0; this.#working; ) {
      const count = 1 + random.below(6)
      const first = sequence
      const callMs = this.#nowMs
      const messages = Array.from({ length: count }, (_, i) => ({
        topic: TOPIC,
        body: this.#body(sender, first + i, random)
      }))
      for (let i = 0; i < count; i++) history.triedMs.set(`${sender}:${first + i}`, callMs)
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
      const { queue } = await this.#withRetries(() =>
        producer.send({ topic: DELAYED_TOPIC, body, delayLevel })
      )
      this.#historyOf(queue).delayedAcknowledged.push(body)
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
      this.transactions.set(body, random.chance(0.6) ? 'commit' : 'rollback')
      const { queue } = await this.#withRetries(() =>
        producer.sendInTransaction({ topic: TRANSACTION_TOPIC, body })
      )
      this.#historyOf(queue).transactionsAcknowledged.push(body)
      await this.#pause(random.between(0, 10 * this.#cluster.plan.pauseMs))
    }
  }

  /** Two clients write and read one stored offset in each group; what they saw is checked at the end. */
  async #registerSender(
    consumer: QueueReader,
    sender: number,
    random: SeededRandom
  ): Promise<void> {
    // The group owes each queue in which it has no offset, so the bucket would never expire.
    if (sender === 0 && this.#cluster.plan.history !== null)
      for (const queue of this.histories.flatMap(({ queues }) => queues.slice(1)))
        await this.#withRetries(() => consumer.commitOffset(queue, ARBITRARY_OFFSETS_FROM))
    for (let next = 1, round = 0; this.#working; round++) {
      const { queues, registers } = this.#historyAt(round)
      const queue = queues[0]!
      const history: Operation<RegisterCall>[] = registers.get(queue.queueId) ?? []
      registers.set(queue.queueId, history)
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
      const queue = random.pick(this.histories.flatMap(({ queues }) => queues))
      const { ends } = this.#historyOf(queue)
      let callMs = 0
      const offset = await this.#withRetries(() => {
        callMs = this.#nowMs
        return consumer.maxOffset(queue)
      })
      const history = ends.get(queue.queueId) ?? []
      ends.set(queue.queueId, history)
      history.push({ callMs, returnMs: this.#nowMs, call: { kind: 'end', offset } })
      await this.#pause(random.between(0, 8 * this.#cluster.plan.pauseMs))
    }
  }

  /** Pulls at old offsets, as a consumer with a backlog does. The caches are too small for that. */
  async #rereader({ acknowledged, queues, reread }: History, random: SeededRandom): Promise<void> {
    while (this.#working) {
      await this.#pause(random.between(0, 2 * REREAD_MS))
      if (acknowledged.length === 0) continue
      const { queueId, queueOffset } = random.pick(acknowledged)
      const queue = queues.find(each => each.queueId === queueId)!
      const options = { maxMessages: random.pick([1, 4, 32]) }
      const { messages } = await this.#withRetries(() =>
        this.#reader!.fetch(queue, queueOffset, options)
      )
      reread.push(...messages.map(message => this.#seen(message)))
    }
  }

  /** Returns the term in which the broker at `address` leads the group now, or null. */
  #termLedAt(group: SimGroup, address: string): number | null {
    const leader = group.leader()
    if (leader === null || !address.startsWith(`${leader.ip}:`)) return null
    return group.running.get(leader)!.store.raft.status().term
  }

  /**
   * Samples the group's offsets from the leader's statistics. Every member serves statistics from
   * the entries that it has applied, and a route may still name one that has restarted, so a sample
   * counts only if its broker led from the request to the response.
   */
  async #sampleSender(admin: Admin): Promise<void> {
    while (this.#working) {
      try {
        for (const address of await admin.leaders(CLUSTER)) {
          const { group, committed } = this.histories.find(each => each.group.hasAddress(address))!
          const term = this.#termLedAt(group, address)
          const stats = await admin.offsets.consumeStats(address, GROUP, TOPIC)
          const isCurrent = term !== null && term === this.#termLedAt(group, address)
          if (!isCurrent) this.ignoredSamples += 1
          for (const [{ queueId }, { consumerOffset }] of stats.offsetTable) {
            if (isCurrent && consumerOffset >= 0)
              committed.push({ queueId, offset: consumerOffset })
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
export function padded(name: string, length: number): string {
  let hash = name.length
  for (let i = 0; i < name.length; i++) hash = (hash * 31 + name.charCodeAt(i)) >>> 0
  const from = hash % (PADDING.length / 2)
  const missing = Math.max(0, length - name.length - 1)
  return `${name} ${PADDING.slice(from, from + missing)}`
}
