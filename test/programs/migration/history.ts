/** Random changes to a broker, which is RocketMQ or the group that has replaced it. */
import { deflateSync } from 'node:zlib'
import {
  decodeStoredMessage,
  propertiesText,
  type RemotingCommand,
  RequestCode,
  type StoredMessage,
  SystemTopic
} from '../../../src/protocol/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { until } from '../operating/machines.ts'
import { log } from './log.ts'
import type { MasterClient } from './masterClient.ts'
import { LEVELS_SECONDS, SEGMENT_BYTES, type Source } from './source.ts'
import { readQueue, readView } from './views.ts'

const TOPICS = ['History0', 'History1', 'History2', 'History3', 'History4']
const GROUPS = ['Reader0', 'Reader1', 'Reader2']
/** The topic of delayed and transactional messages. It is never deleted. */
const PENDING = 'Pending'
const PRODUCERS = 'Writers'
const HEARTBEAT_MS = 20_000
const [COMPRESSED, PREPARED, COMMIT, ROLLBACK] = [1, 4, 8, 12]

/** The delay of a timer message that is recalled, and the margin for recalling or delivering it. */
const [RECALLED_SECONDS, RECALL_MS] = [35, 4_000]

/** `TIMER_ENQUEUE_MS` of a message that was overdue when RocketMQ's wheel read it. */
const ENQUEUED_LATE = '9223372036854775807'

interface Timer {
  readonly id: string
  readonly dueMs: number
  readonly recallHandle: string
  /** The broker that has stored it. */
  readonly address: string
}

export class History {
  /** How often each kind of step was taken. */
  readonly counts = new Map<string, number>()
  /** The time at which the new group has last deleted each topic, ms since 1970. */
  readonly deletedMs = new Map<string, number>()
  readonly #masterClient: MasterClient
  readonly #random: SeededRandom
  readonly #source: Source
  /** Numbers of queues by topic. */
  readonly #topics = new Map<string, number>()
  /** Ids of the messages that must arrive in PENDING, and of those that must not. */
  readonly #promised = new Set<string>()
  readonly #cancelled = new Set<string>()
  /** The stage from which a check of each open transaction is answered. */
  readonly #open = new Map<string, number>()
  /** Timer messages that are recalled in the next stage. */
  readonly #toRecall: Timer[] = []
  /** Timer messages that RocketMQ has stored, and that were recalled in the new group. */
  readonly #recalledAcross: Timer[] = []
  /** Deliveries of recalled messages for which RocketMQ is at fault, as `queueId/offset`. */
  readonly #missedRecalls = new Set<string>()
  #recalledUntilMs = 0
  /** The last rollback could not recall timer messages that were due before this time. */
  #unrecallableMs = 0
  #stage = 0
  #sent = 0
  #hasHalves = false

  constructor(masterClient: MasterClient, random: SeededRandom, source: Source) {
    this.#masterClient = masterClient
    this.#random = random
    this.#source = source
    masterClient.client.onRequest(RequestCode.CHECK_TRANSACTION_STATE, check => this.#check(check))
    // RocketMQ disconnects a producer that has sent no heartbeat for two minutes.
    setInterval(() => this.heartbeat().catch(() => {}), HEARTBEAT_MS).unref()
  }

  /** Continues at the current master, which may lack the latest changes after an election. */
  async attach(): Promise<void> {
    this.#topics.clear()
    const { settings } = await readView(this.#masterClient)
    for (const topic of TOPICS) {
      const known = settings.get(`topic ${topic}`)
      if (known !== undefined) this.#topics.set(topic, Number.parseInt(known, 10))
    }
    if (!settings.has(`topic ${PENDING}`)) await this.createTopic(PENDING, 2)
    for (const group of GROUPS) if (!settings.has(`group ${group}`)) await this.#putGroup(group)
    await this.heartbeat()
  }

  /** Registers the producer of the transactions. */
  async heartbeat(): Promise<void> {
    const data = { clientID: 'history', producerDataSet: [{ groupName: PRODUCERS }] }
    const body = Buffer.from(JSON.stringify({ ...data, consumerDataSet: [] }))
    await this.#masterClient.call(RequestCode.HEART_BEAT, {}, body)
  }

  /** Takes random steps. Without `mayPend`, it leaves no message for later delivery. */
  async run(steps: number, mayPend = true): Promise<void> {
    const random = this.#random
    const later = mayPend ? 1 : 0
    this.#stage += 1
    for (const timer of this.#toRecall.splice(0)) await this.#recall(timer)
    for (let step = 0; step < steps; step++) {
      const topic = random.pick(TOPICS)
      const queues = this.#topics.get(topic)
      const queueId = random.int(0, (queues ?? 1) - 1)
      const send = (body: Buffer, sysFlag = 0) => this.#send('M', topic, queueId, body, {}, sysFlag)
      const choices: [number, [string, () => Promise<unknown>]][] = [
        [10, ['sends', () => this.#repeat(random.int(1, 12), () => send(this.#body(300)))]],
        [1, ['large', () => send(this.#body(900_000))]],
        [1, ['compressed', () => send(deflateSync(this.#body(20_000)), COMPRESSED)]],
        [2, ['resized', () => this.createTopic(topic, random.int(1, 6))]],
        [2, ['deleted', () => this.#deleteTopic(topic)]],
        [4, ['consumed', () => this.#consume(topic, queueId)]],
        [1, ['group', () => this.#putGroup(random.pick(GROUPS))]],
        [1, ['dead letter', () => this.#sendBack(topic, queueId, -1)]],
        [2 * later, ['retry', () => this.#sendBack(topic, queueId, 0)]],
        [2 * later, ['delayed', () => this.#delay()]],
        [this.#source.is4 ? 0 : 2 * later, ['timer', () => this.#timer()]],
        [3 * later, ['transaction', () => this.#transaction()]]
      ]
      const create = () => this.createTopic(topic, random.int(1, 6))
      const [name, act] = queues === undefined ? ['created', create] : random.weighted(choices)
      this.#count(name)
      await act()
    }
  }

  /** Allows RocketMQ to deliver the recalled messages that were due before a rollback ended. */
  rolledBack(): void {
    this.#unrecallableMs = Date.now() + RECALL_MS
    for (const { id, dueMs } of this.#recalledAcross.splice(0))
      if (dueMs < this.#unrecallableMs) this.#cancelled.delete(id)
      else this.#count('recalled by the rollback')
  }

  /**
   * Finds the messages that RocketMQ, which must be the master, has delivered although its own log
   * has their recall. It rolls a recall apart from its message, and misses it if the wheel is late
   * (findings/rocketmq-broker-5-late-wheel-ignores-recalls.sh) or has discarded it while the broker
   * was replaced. After a kill, RocksDB delivers overdue messages again without their recalls.
   * Messages that a migration has put into the queue never count.
   */
  async findMissedRecalls(): Promise<void> {
    if (this.#source.is4) return
    const [recalled, rolledLate] = [new Set<unknown>(), new Set<unknown>()]
    const timers = await readQueue(this.#masterClient, SystemTopic.TIMER, 0)
    for (const { properties, storeTimestamp } of timers.messages) {
      const id = properties.get('UNIQ_KEY')
      const isLate = storeTimestamp >= Number(properties.get('TIMER_OUT_MS'))
      if (properties.has('TIMER_DEL_UNIQKEY')) recalled.add(id)
      if (properties.has('TIMER_ROLL_TIMES') && isLate) rolledLate.add(id)
    }
    for (const { properties, queueId, queueOffset } of await this.#delivered()) {
      const id = properties.get('UNIQ_KEY')
      // No message that a migration sends has TIMER_DELAY_SEC.
      const wasUnrecallable =
        properties.has('TIMER_DELAY_SEC') &&
        Number(properties.get('TIMER_OUT_MS')) <= this.#unrecallableMs
      const isLate = rolledLate.has(id) || properties.get('TIMER_ENQUEUE_MS') === ENQUEUED_LATE
      const isReturned = /[:#]/.test(properties.get('_LEDGERMQ_OFFSET') ?? '')
      if (!recalled.has(id) || !(isLate || wasUnrecallable) || isReturned) continue
      if (!this.#missedRecalls.has(`${queueId}/${queueOffset}`))
        log(`RocketMQ missed the recall of ${id}`)
      this.#missedRecalls.add(`${queueId}/${queueOffset}`)
    }
  }

  async #delivered(): Promise<StoredMessage[]> {
    const queues = await Promise.all([0, 1].map(id => readQueue(this.#masterClient, PENDING, id)))
    return queues.flatMap(({ messages }) => messages)
  }

  /** Fills the current file of the log. */
  async fillSegment(): Promise<void> {
    const body = Buffer.alloc(SEGMENT_BYTES / 3)
    await this.#repeat(3, () => this.#send('M', PENDING, 0, body, {}))
  }

  /** Commits the open transactions, and waits for all pending messages. Returns what is wrong. */
  async settle(): Promise<string[]> {
    this.#stage += 2
    let wrong: string[] = []
    await until('pending messages', async () => {
      await this.heartbeat()
      const delivered = await this.#delivered()
      if (this.#masterClient.isAtRocketMq) await this.findMissedRecalls()
      const found = delivered.filter(
        ({ queueId, queueOffset }) => !this.#missedRecalls.has(`${queueId}/${queueOffset}`)
      )
      const ids = new Set(found.map(({ properties }) => properties.get('UNIQ_KEY')))
      const missing = [...this.#promised].filter(id => !ids.has(id))
      wrong = [
        ...missing.map(id => `${id} was never delivered`),
        ...[...this.#cancelled].filter(id => ids.has(id)).map(id => `${id} was cancelled`)
      ]
      return missing.length === 0 && Date.now() > this.#recalledUntilMs + RECALL_MS
    }).catch((error: Error) => wrong.push(`${error.message}: ${error.cause}`))
    return wrong
  }

  async createTopic(topic: string, queues: number): Promise<void> {
    await this.#masterClient.call(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      ...{ topic, defaultTopic: 'TBW102', readQueueNums: queues, writeQueueNums: queues },
      ...{ perm: 6, topicFilterType: 'SINGLE_TAG', topicSysFlag: 0, order: false }
    })
    this.#topics.set(topic, queues)
  }

  async #deleteTopic(topic: string): Promise<void> {
    // RocketMQ would dispatch the latest messages to the queues of the deleted topic.
    await until('the dispatch', async () => {
      const { body } = await this.#masterClient.call(RequestCode.GET_BROKER_RUNTIME_INFO)
      return !/"dispatchBehindBytes":"[1-9]/.test(String(body))
    })
    // With any topic, 4.9 deletes its open transactions, unless their queue has a topic too. A new
    // master creates that at its first transaction check.
    await until('the topic of half messages', async () => {
      if (
        !this.#hasHalves ||
        !this.#source.is4 ||
        !this.#source.machineOf(this.#masterClient.address)
      )
        return true
      const { body } = await this.#masterClient.call(RequestCode.GET_ALL_TOPIC_CONFIG)
      return String(body).includes(SystemTopic.TRANS_HALF)
    })
    await this.#masterClient.call(RequestCode.DELETE_TOPIC_IN_BROKER, { topic })
    this.#topics.delete(topic)
    if (!this.#source.machineOf(this.#masterClient.address)) this.deletedMs.set(topic, Date.now())
  }

  async #putGroup(groupName: string): Promise<void> {
    const group = { groupName, retryMaxTimes: this.#random.int(3, 20), consumeEnable: true }
    const body = Buffer.from(JSON.stringify(group))
    await this.#masterClient.call(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body)
  }

  async #repeat(count: number, act: () => Promise<unknown>): Promise<void> {
    for (let n = 0; n < count; n++) await act()
  }

  #body(bytesMax: number): Buffer {
    return Buffer.alloc(this.#random.int(1, bytesMax), `${this.#sent} `)
  }

  /** The id begins with `letter`. */
  async #send(
    letter: string,
    topic: string,
    queueId: number,
    body: Buffer,
    more: Record<string, string>,
    sysFlag = 0
  ): Promise<{ id: string; fields: Readonly<Record<string, string>> }> {
    const id = letter + String(++this.#sent).padStart(31, '0')
    const own = { UNIQ_KEY: id, TAGS: this.#random.pick(['a', 'b']), KEYS: `k${this.#sent}` }
    const properties = propertiesText(Object.entries({ ...own, own: 'é 值', ...more }))
    const header = { a: PRODUCERS, b: topic, c: 'TBW102', d: 4, e: queueId, f: sysFlag }
    const fields = { ...header, g: Date.now(), h: this.#sent, i: properties, j: 0 }
    const { extFields } = await this.#masterClient.call(RequestCode.SEND_MESSAGE_V2, fields, body)
    return { id, fields: extFields ?? {} }
  }

  async #consume(topic: string, queueId: number): Promise<void> {
    const { messages, end } = await readQueue(this.#masterClient, topic, queueId)
    const commitOffset = this.#random.pick([end, ...messages.map(({ queueOffset }) => queueOffset)])
    const fields = { consumerGroup: this.#random.pick(GROUPS), topic, queueId, commitOffset }
    await this.#masterClient.call(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  }

  /** Reports that the last message of a queue has failed. Level -1 makes it a dead letter. */
  async #sendBack(topic: string, queueId: number, delayLevel: number): Promise<void> {
    const group = this.#random.pick(GROUPS)
    const last = (await readQueue(this.#masterClient, topic, queueId)).messages.at(-1)
    if (last === undefined) return
    await this.#masterClient.call(RequestCode.CONSUMER_SEND_MSG_BACK, {
      ...{ offset: last.physicalOffset, group, delayLevel, originTopic: topic },
      ...{ originMsgId: last.properties.get('UNIQ_KEY')!, unitMode: false, maxReconsumeTimes: 16 }
    })
  }

  #sendPending(letter: string, more: Record<string, string>, sysFlag = 0) {
    return this.#send(letter, PENDING, this.#random.int(0, 1), this.#body(300), more, sysFlag)
  }

  async #delay(): Promise<void> {
    const DELAY = String(this.#random.int(1, LEVELS_SECONDS.length))
    this.#promised.add((await this.#sendPending('D', { DELAY })).id)
  }

  async #timer(): Promise<void> {
    const isRecalled = this.#random.chance(0.5)
    const seconds = isRecalled ? RECALLED_SECONDS : this.#random.pick(LEVELS_SECONDS)
    const dueMs = Date.now() + seconds * 1000
    const { id, fields } = await this.#sendPending('D', { TIMER_DELAY_SEC: String(seconds) })
    this.#promised.add(id)
    if (!isRecalled) return
    const timer = {
      id,
      dueMs,
      recallHandle: fields['recallHandle']!,
      address: this.#masterClient.address
    }
    if (this.#random.chance(0.4)) await this.#recall(timer)
    else this.#toRecall.push(timer)
  }

  async #recall(timer: Timer): Promise<void> {
    const { id, dueMs, recallHandle, address } = timer
    if (dueMs - Date.now() < RECALL_MS) return
    const fields = { producerGroup: PRODUCERS, topic: PENDING, recallHandle }
    await this.#masterClient.call(RequestCode.RECALL_MESSAGE, fields)
    this.#promised.delete(id)
    this.#cancelled.add(id)
    this.#recalledUntilMs = Math.max(this.#recalledUntilMs, dueMs)
    const isAcross =
      this.#source.machineOf(address) && !this.#source.machineOf(this.#masterClient.address)
    if (isAcross) this.#recalledAcross.push(timer)
    this.#count(isAcross ? 'recalled after the cutover' : 'recalled')
  }

  #count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
  }

  async #transaction(): Promise<void> {
    const outcome = this.#random.pick([COMMIT, ROLLBACK, null, null])
    const stage = this.#stage + this.#random.int(0, 2)
    this.#hasHalves = true
    const half = { TRAN_MSG: 'true', PGROUP: PRODUCERS }
    const { id, fields } = await this.#sendPending('T', half, PREPARED)
    ;(outcome === ROLLBACK ? this.#cancelled : this.#promised).add(id)
    if (outcome !== ROLLBACK) this.#open.set(id, outcome === null ? stage : 0)
    if (outcome === null) return
    const position = Number(BigInt(`0x${fields['msgId']!.slice(-16)}`))
    await this.#end(id, position, fields['queueOffset']!, outcome, false)
  }

  #check({ body, extFields }: RemotingCommand): null {
    const id = decodeStoredMessage(body!).properties.get('UNIQ_KEY')!
    const { commitLogOffset = '', tranStateTableOffset = '' } = extFields ?? {}
    const stage = this.#open.get(id)
    const outcome = this.#cancelled.has(id) ? ROLLBACK : COMMIT
    // The broker checks again if this is lost.
    if (outcome === ROLLBACK || (stage !== undefined && stage <= this.#stage))
      this.#end(id, commitLogOffset, tranStateTableOffset, outcome, true).catch(() => {})
    return null
  }

  #end(id: string, position: number | string, offset: string, outcome: number, isCheck: boolean) {
    return this.#masterClient.oneway(RequestCode.END_TRANSACTION, {
      ...{ producerGroup: PRODUCERS, topic: PENDING, msgId: id, transactionId: id },
      ...{ commitLogOffset: position, tranStateTableOffset: offset },
      ...{ commitOrRollback: outcome, fromTransactionCheck: isCheck }
    })
  }
}
