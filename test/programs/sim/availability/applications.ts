import { findings } from '../../../../src/broker/admin/conditions/index.ts'
import { ClientError, Producer } from '../../../../src/client/index.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import { CLUSTER } from '../cluster.ts'
import { AsyncProducers } from './asyncProducers.ts'
import type { FailedSend } from './checker.ts'
import { Consumer, KINDS, type Subscription } from './consumers.ts'
import { DISK_BYTES, type Host, mqadmin, PAUSE_FROM, QUEUES } from './host.ts'

/** The first fills the disks, the second has small messages, and the third has few. */
const TOPICS = ['Uploads', 'Orders', 'Settings'] as const
const [UPLOADS, ORDERS, SETTINGS] = TOPICS
export const EVERYTHING: Subscription = { topics: TOPICS, tag: '*' }
const TAGS = ['a', 'b'] as const
/** Time in which a group is sent the size of its disks, ms. */
export const WRAP_MS = 40_000
/** Uploads wait at `PAUSE_FROM` for at most this time, ms. */
const RETENTION_MS = 10_000
/** The disks are filled faster up to this fraction, which saves idle time. */
export const FILLED = 0.6
/** A run sends at least so many times the size of the disks: three times what the log keeps. */
export const WRAPS = 2.4
/** One upload fills a segment, because the cost of a run grows with its entries. */
const UPLOAD_BYTES = 62_000
const ORDER_PAUSE_MS = 1_200
const SETTING_PAUSE_MS = 15_000
/** Mean time between two changes of one consumer, ms. */
const CHANGE_MS = 24_000
const CHECK_MS = 2_000
const REGISTER_MS = 200
const REMEDY = new RegExp(`releaseBacklog -g (\\S+) -t ${UPLOADS}`)

/** Producers that wrap the disks, a group that keeps up, and consumers that come and go. */
export class Applications {
  /** Acknowledged uploads of each broker group, in sizes of its disks. */
  readonly #sent: number[]
  readonly #host: Host
  readonly #random: SeededRandom
  readonly #steady: Consumer
  readonly #visitors: readonly Consumer[]
  #loops: Promise<void>[] = []
  #isRunning = false
  #ids = 0

  constructor(host: Host, random: SeededRandom) {
    this.#host = host
    this.#random = random
    this.#sent = host.brokerNames().map(() => 0)
    this.#steady = new Consumer(host, 'clustering', 'steady')
    // Without any committing kind, nothing explains a backlog or a loss.
    const kinds = random.shuffled(KINDS).slice(0, random.int(1, 4))
    this.#visitors = kinds.map(kind => new Consumer(host, kind, `${kind}-readers`))
  }

  /** Creates the topics; `where` is the option that selects the brokers. */
  async createTopics(where = `-c ${CLUSTER}`): Promise<void> {
    for (const topic of TOPICS)
      await mqadmin(this.#host, `updateTopic ${where} -t ${topic} -r ${QUEUES} -w ${QUEUES}`)
    await this.#host.scheduler.delay(REGISTER_MS)
  }

  async start(): Promise<void> {
    const host = this.#host
    host.availability.begin('smallDisk')
    await this.#steady.start(EVERYTHING, false)
    this.#isRunning = true
    const loops = [
      this.#sendAsJava(ORDERS, ORDER_PAUSE_MS),
      this.#sendAsJava(UPLOADS, (WRAP_MS * UPLOAD_BYTES) / DISK_BYTES),
      this.#sendWithRetries(),
      this.#changeConsumers(),
      this.#check()
    ]
    this.#loops = loops.map(loop => loop.catch(error => host.fail(error)))
  }

  /** How many times the size of its disks each broker group has stored, at least. */
  get wraps(): number {
    return Math.min(...this.#sent)
  }

  /** Resolves when `wraps` has reached this number. */
  async untilWraps(wraps: number): Promise<void> {
    while (this.wraps < wraps) await this.#host.scheduler.delay(CHECK_MS)
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    await Promise.all(this.#loops)
    await Promise.all([this.#steady, ...this.#visitors].map(each => each.stop('close')))
  }

  async #sendAsJava(topic: string, pauseMs: number): Promise<void> {
    const { scheduler, availability } = this.#host
    const random = this.#random.fork(`${topic} ${this.#ids}`)
    const producers = new AsyncProducers(this.#host, topic, random)
    const send = async (at: number | null): Promise<void> => {
      const only = at === null ? null : this.#host.brokerNames()[at]!
      const [id, tag, callMs] = [this.#ids++, random.pick(TAGS), scheduler.nowMs]
      const brokerNames = only === null ? this.#host.brokerNames() : [only]
      const body = Buffer.from(String(id).padEnd(only === null ? 0 : UPLOAD_BYTES))
      const outcome = await producers.send(tag, body, only)
      if ('reason' in outcome) return await this.#failed(topic, { callMs, brokerNames, ...outcome })
      if (at !== null) this.#sent[at]! += UPLOAD_BYTES / DISK_BYTES
      availability.acknowledged({ id, topic, tag, ...outcome })
      availability.count('sends acknowledged')
    }
    // Each group has its own uploads, so that its rate does not grow while another one is down.
    const lanes = topic === UPLOADS ? this.#host.brokerNames().map((_, at) => at) : [null]
    const sendAll = async (at: number | null): Promise<void> => {
      for (let waitsFromMs = scheduler.nowMs; this.#isRunning; ) {
        const name = at === null ? null : this.#host.brokerNames()[at]!
        const hasRoom = name === null || this.#usedFraction(name) < PAUSE_FROM
        if (hasRoom || scheduler.nowMs < availability.recoveredMs(name))
          waitsFromMs = scheduler.nowMs
        if (hasRoom || scheduler.nowMs > waitsFromMs + RETENTION_MS) await send(at)
        const isFilling = at !== null && this.#sent[at]! < FILLED
        await scheduler.delay(isFilling ? pauseMs / 4 : pauseMs)
      }
    }
    await Promise.all(lanes.map(sendAll))
    await producers.close()
  }

  /** Judges a failure. Releases a backlog that blocks uploads, if its group has stopped reading. */
  async #failed(topic: string, send: FailedSend): Promise<void> {
    const host = this.#host
    const group = topic === UPLOADS ? REMEDY.exec(send.reason)?.[1] : undefined
    host.availability.failed(group === undefined ? send : { ...send, debt: `${topic} ${group}` })
    const visitor = this.#visitors.find(each => each.group === group)
    if (visitor === undefined || visitor.reads(topic)) return
    const line = `releaseBacklog -g ${group} -t ${topic}`
    // The command fails while a broker group is down. The next rejection repeats the command.
    await mqadmin(host, line, `operator-${send.brokerNames}`).then(
      () => host.availability.count('backlogs released'),
      (error: unknown) => host.log.add('STEP', 'mqadmin', String(error))
    )
  }

  /** Returns how full the fullest disk of a group's running members is. */
  #usedFraction(name: string): number {
    const host = this.#host
    const members = [...host.running()].filter(([{ ip }]) => host.brokerNameAt(`${ip}:`) === name)
    return Math.max(0, ...members.map(([{ disk }]) => disk.usedBytes() / DISK_BYTES))
  }

  /** Sends with our own client and its defaults. */
  async #sendWithRetries(): Promise<void> {
    const host = this.#host
    const { scheduler, availability, nameServers } = host
    const random = this.#random.fork(`producer ${this.#ids}`)
    const platform = host.spawn('producer')
    const producer = new Producer({
      nameServers,
      platform,
      producerGroup: 'shop',
      newTopicQueues: QUEUES
    })
    await producer.start()
    while (this.#isRunning) {
      const topic = random.chance(ORDER_PAUSE_MS / SETTING_PAUSE_MS) ? SETTINGS : ORDERS
      const [id, tag, callMs] = [this.#ids++, random.pick(TAGS), scheduler.nowMs]
      const brokerNames = host.brokerNames()
      try {
        const { queue } = await producer.send({ topic, tag, body: String(id) })
        if (host.brokerNames().includes(queue.brokerName))
          availability.acknowledged({ id, tag, ...queue })
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        availability.failed({ callMs, brokerNames, reason: error.message })
      }
      await scheduler.delay(ORDER_PAUSE_MS)
    }
    await producer.close()
  }

  /** Starts and stops consumers. One that returns may subscribe to other topics and tags. */
  async #changeConsumers(): Promise<void> {
    const { scheduler, availability } = this.#host
    const random = this.#random.fork(`consumers ${this.#ids}`)
    for (let visitors = this.#visitors; this.#isRunning && visitors.length > 0; ) {
      const consumer = random.pick(visitors)
      const wasRunning = consumer.isRunning
      await consumer.stop(random.chance(0.2) ? 'kill' : 'close')
      if (!wasRunning || random.chance(0.4)) {
        // A POP consumer reads one topic. Leased uploads are relocated, and three would fill a disk.
        const topics =
          consumer.kind === 'pop'
            ? [random.pick([ORDERS, SETTINGS])]
            : random.shuffled(TOPICS).slice(0, random.int(1, 2))
        await consumer.start({ topics, tag: random.pick(['*', '*', ...TAGS]) })
        if (wasRunning) availability.count('subscription changed')
      } else if (random.chance(0.2)) {
        visitors = visitors.filter(each => each !== consumer)
        availability.count(`${consumer.kind} group abandoned`)
      }
      const untilMs = scheduler.nowMs + random.waitMs(CHANGE_MS / this.#visitors.length)
      while (this.#isRunning && scheduler.nowMs < untilMs) await scheduler.delay(CHECK_MS)
    }
  }

  /** Asks for the conditions as `mqadmin check` does, because the log lacks the short ones. */
  async #check(): Promise<void> {
    const { scheduler, availability } = this.#host
    while (this.#isRunning) {
      availability.checkConsumers()
      // The call never ends if its broker is killed meanwhile.
      for (const [{ name }, broker] of this.#host.running())
        void findings(broker).then(found => {
          for (const { condition, details } of found)
            availability.raised(name, condition.name, details)
        })
      await scheduler.delay(CHECK_MS)
    }
  }
}
