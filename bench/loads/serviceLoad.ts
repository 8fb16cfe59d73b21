import { forEachConcurrently, type Platform, pause, type Timer } from '../../src/platform/index.ts'
import {
  type Frame,
  getBodyRange,
  HeartbeatData,
  javaHash,
  PullSysFlag,
  RequestCode,
  ResponseCode,
  SubscriptionData
} from '../../src/protocol/index.ts'
import { generator } from '../../test/helpers/generator.ts'
import { sendExtFields } from '../../test/helpers/sendFields.ts'
import type { ServiceShape } from '../harness/options.ts'
import { LightConnection, type OnResponse } from './lightConnection.ts'
import { type ServiceLatencies, ServiceWindow } from './serviceWindow.ts'

const QUEUES = 8
/** Producers have so many, and consumers as many again. */
const CONNECTIONS = 50
const BODY_BYTES = 1_024
/** A body begins with the time at which its send was due, followed by its number. */
const NUMBER_AT = 8
/** Defaults of Java's push consumer. */
const SUSPEND_MS = 15_000
const HEARTBEAT_MS = 30_000
const COMMIT_MS = 5_000
const RETRY_MS = 1_000
/** Responses and deliveries count as missing so long after the last send. */
const DRAIN_MS = 10_000
const DRAIN_POLL_MS = 5
const PULL_CODES: ReadonlySet<number> = new Set([
  ResponseCode.SUCCESS,
  ResponseCode.PULL_NOT_FOUND,
  ResponseCode.PULL_RETRY_IMMEDIATELY
])

interface Group {
  readonly name: string
  readonly topic: string
  /** Null if it subscribes to all messages. */
  readonly tag: string | null
}

/**
 * The load of many services: many topics, groups and connections with little traffic each. Every
 * group has a long poll on each queue of its topic, and commits offsets as Java's push consumer does.
 */
export class ServiceLoad {
  readonly #platform: Platform
  readonly #shape: ServiceShape
  readonly #topics: string[]
  readonly #producers: LightConnection[]
  readonly #consumers: LightConnection[]
  readonly #timers: Timer[] = []
  /** Rejects when a connection is lost. */
  readonly #lost: Promise<never>
  /** Seeded, so that every system gets the same sequence of queues and tags. */
  readonly #random = generator(1)
  readonly #idPrefix: string
  readonly #body = Buffer.alloc(BODY_BYTES)
  readonly #range = { start: 0, end: 0 }
  #window = new ServiceWindow(Number.POSITIVE_INFINITY, 0)
  #sent = 0

  constructor(platform: Platform, address: string, shape: ServiceShape) {
    this.#platform = platform
    this.#shape = shape
    this.#topics = Array.from({ length: shape.topics }, (_, i) => `BenchService${i}`)
    this.#idPrefix = platform.random.bytes(10).toString('hex').toUpperCase()
    let onClose: (error: Error) => void
    this.#lost = new Promise((_, reject) => {
      onClose = reject
    })
    this.#lost.catch(() => {})
    const connect = (): LightConnection => new LightConnection(platform, address, onClose)
    this.#producers = Array.from({ length: CONNECTIONS }, connect)
    this.#consumers = Array.from({ length: CONNECTIONS }, connect)
  }

  createTopics(): Promise<void> {
    return this.#whileConnected(async () => {
      for (const topic of this.#topics) await this.#producers[0]!.createTopic(topic, QUEUES)
    })
  }

  /** Registers all groups, and starts their long polls at the ends of the queues. */
  subscribe(): Promise<void> {
    const { groupsPerTopic, tags } = this.#shape
    const groups = this.#topics.flatMap(topic =>
      Array.from({ length: groupsPerTopic }, (_, i) => ({
        name: `bench${i}_${topic}`,
        topic,
        tag: tags === 0 ? null : `tag${i % tags}`
      }))
    )
    return this.#whileConnected(async () => {
      for (const client of this.#consumers.keys())
        await this.#startClient(
          client,
          groups.filter((_, i) => i % CONNECTIONS === client)
        )
    })
  }

  /** Sends `rate` messages a second in an open loop, and waits for their deliveries. */
  run(rate: number, seconds: number): Promise<ServiceLatencies> {
    const { clock } = this.#platform
    const messages = Math.ceil(rate * seconds)
    return this.#whileConnected(async () => {
      const window = new ServiceWindow(clock.monotonicMs(), messages)
      this.#window = window
      for (let message = 0; message < messages; message++) {
        const dueMs = window.beganMs + (message * 1_000) / rate
        // A timer of Node.js can fire early.
        while (clock.monotonicMs() < dueMs)
          await pause(clock, Math.max(1, Math.floor(dueMs - clock.monotonicMs())))
        this.#send(window, message, dueMs)
      }
      const endMs = clock.monotonicMs() + DRAIN_MS
      while (!window.isComplete && clock.monotonicMs() < endMs) await pause(clock, DRAIN_POLL_MS)
      return window.report()
    })
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel()
    for (const connection of [...this.#producers, ...this.#consumers]) connection.close()
  }

  #whileConnected<T>(work: () => Promise<T>): Promise<T> {
    const connected = [...this.#producers, ...this.#consumers].map(each => each.connected)
    return Promise.race([this.#lost, Promise.all(connected).then(work)])
  }

  #send(window: ServiceWindow, message: number, dueMs: number): void {
    const { clock } = this.#platform
    const { topics, groupsPerTopic, tags } = this.#shape
    const tag = Math.floor(this.#random() * tags)
    const subscribers = tags === 0 ? groupsPerTopic : Math.ceil((groupsPerTopic - tag) / tags)
    const serial = String(++this.#sent).padStart(12, '0')
    const fields = sendExtFields({
      producerGroup: 'bench_producer',
      topic: this.#topics[message % topics]!,
      defaultTopic: 'TBW102',
      defaultTopicQueueNums: 4,
      queueId: Math.floor(this.#random() * QUEUES),
      sysFlag: 0,
      bornTimestamp: clock.wallMs(),
      flag: 0,
      properties: `KEYS\x01${serial}\x02UNIQ_KEY\x01${this.#idPrefix}${serial}\x02WAIT\x01true\x02TAGS\x01tag${tag}`,
      reconsumeTimes: 0,
      unitMode: false,
      maxReconsumeTimes: null,
      batch: false,
      brokerName: null
    })
    this.#body.writeDoubleBE(dueMs, 0)
    this.#body.writeUInt32BE(message, NUMBER_AT)
    const responded: OnResponse = ({ code }) => {
      if (code !== ResponseCode.SUCCESS) window.reject()
      else window.acknowledge(message, clock.monotonicMs() - dueMs, subscribers)
    }
    const producer = this.#producers[message % CONNECTIONS]!
    producer.send(RequestCode.SEND_MESSAGE_V2, JSON.stringify(fields), responded, this.#body)
  }

  async #startClient(client: number, groups: readonly Group[]): Promise<void> {
    const connection = this.#consumers[client]!
    const heartbeat = heartbeatOf(client, groups)
    await connection.invoke(RequestCode.HEART_BEAT, {}, heartbeat)
    this.#repeat(client, HEARTBEAT_MS, () =>
      connection.send(RequestCode.HEART_BEAT, '{}', () => {}, heartbeat)
    )
    const commits: (() => void)[] = []
    await forEachConcurrently(groups, async group => {
      for (let queueId = 0; queueId < QUEUES; queueId++)
        commits.push(await this.#follow(connection, group, String(queueId)))
    })
    this.#repeat(client, COMMIT_MS, () => {
      for (const commit of commits) commit()
    })
  }

  /** Spreads the clients over the period, because services do not start at the same moment. */
  #repeat(client: number, periodMs: number, work: () => void): void {
    const { clock } = this.#platform
    const begin = (): void => {
      this.#timers.push(clock.every(periodMs, work))
      work()
    }
    this.#timers.push(clock.after((periodMs * client) / CONNECTIONS, begin))
  }

  /** Keeps a pull open on a queue. Resolves to a function that commits its offset. */
  async #follow(
    connection: LightConnection,
    { name, topic }: Group,
    queueId: string
  ): Promise<() => void> {
    let { offset } = await connection.invoke(RequestCode.GET_MAX_OFFSET, { topic, queueId })
    const queue = `"consumerGroup":"${name}","topic":"${topic}","queueId":"${queueId}"`
    const pull = (): void => {
      const sysFlag = PullSysFlag.suspend | (offset === '0' ? 0 : PullSysFlag.commitOffset)
      // Java's client has this order of fields.
      const fields = `{"queueId":"${queueId}","maxMsgNums":"32","sysFlag":"${sysFlag}","suspendTimeoutMillis":"${SUSPEND_MS}","commitOffset":"${offset}","topic":"${topic}","queueOffset":"${offset}","expressionType":"TAG","subVersion":"1","consumerGroup":"${name}"}`
      connection.send(RequestCode.PULL_MESSAGE, fields, pulled)
    }
    const pulled: OnResponse = ({ code, extFields }, frame) => {
      if (PULL_CODES.has(code)) {
        this.#receive(frame)
        offset = extFields?.['nextBeginOffset'] ?? offset
        pull()
      } else {
        this.#window.failedPulls += 1
        this.#timers.push(this.#platform.clock.after(RETRY_MS, pull))
      }
    }
    pull()
    return () =>
      connection.send(
        RequestCode.UPDATE_CONSUMER_OFFSET,
        `{${queue},"commitOffset":"${offset}"}`,
        null
      )
  }

  #receive({ bytes, bodyAt, end }: Frame): void {
    const nowMs = this.#platform.clock.monotonicMs()
    for (let at = bodyAt; at < end; at += bytes.readInt32BE(at)) {
      getBodyRange(bytes, at, this.#range)
      const dueMs = bytes.readDoubleBE(this.#range.start)
      // An overloaded system can still deliver messages of the previous measurement.
      if (dueMs >= this.#window.beganMs)
        this.#window.deliver(bytes.readUInt32BE(this.#range.start + NUMBER_AT), nowMs - dueMs)
    }
  }
}

function heartbeatOf(client: number, groups: readonly Group[]): Buffer {
  return HeartbeatData.encode(
    HeartbeatData.of({
      clientID: `10.0.1.${client}@service`,
      consumerDataSet: groups.map(({ name, topic, tag }) => ({
        groupName: name,
        consumeType: 'CONSUME_PASSIVELY',
        messageModel: 'CLUSTERING',
        consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
        unitMode: false,
        subscriptionDataSet: [
          SubscriptionData.of({
            topic,
            subVersion: 1,
            subString: tag ?? '*',
            tagsSet: tag === null ? [] : [tag],
            codeSet: tag === null ? [] : [javaHash(tag)]
          })
        ]
      }))
    })
  )
}
