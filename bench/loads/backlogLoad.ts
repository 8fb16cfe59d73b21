import { type Platform, pause } from '../../src/platform/index.ts'
import { PullSysFlag, RequestCode, ResponseCode } from '../../src/protocol/index.ts'
import { generator } from '../../test/helpers/generator.ts'
import { sendExtFields } from '../../test/helpers/sendFields.ts'
import { LightConnection, type ResponseHeader } from './lightConnection.ts'

export const BACKLOG_TOPICS = 100
export const BACKLOG_BODY_BYTES = 1_024
const QUEUES = 8
const TAGS = 4
const CONNECTIONS = 20
const PRODUCER_CONNECTIONS = 4
const OPEN_SENDS = 256
const OPEN_LOOKUPS = 8
/** The default of Java's consumers. */
const BATCH = 32
const EMPTY_CODES: readonly number[] = [
  ResponseCode.PULL_NOT_FOUND,
  ResponseCode.PULL_RETRY_IMMEDIATELY,
  ResponseCode.POLLING_TIMEOUT
]

/** Takes the number of messages or lookups so far, and returns whether a reader continues. */
export type Continues = (done: number) => boolean

export interface CatchUp {
  /** Number of services, each with a topic and a group. */
  readonly services: number
  /** A tag, or an SQL92 expression if it has a space. By default all messages. */
  readonly expression?: string
  /** Whether a consumer at the end of its queue starts again. */
  readonly repeats?: boolean
  /** Limit of all services together, messages a second. */
  readonly rate?: number
}

interface Reply extends ResponseHeader {
  readonly messages: number
}

/**
 * Writes many topics side by side, so that a queue's messages are far apart in the log, and reads
 * them in each way. Readers resolve to their count, and reject on an unexpected response.
 */
export class BacklogLoad {
  failedSends = 0
  readonly #platform: Platform
  readonly #connections: LightConnection[]
  readonly #random = generator(1)
  readonly #body: Buffer
  readonly #lost: Promise<never>
  /** Numbers of the acknowledged messages. */
  readonly #stored: number[] = []
  readonly #beganMs: number
  #filledMs = 0
  #sent = 0
  #popGroups = 0

  constructor(platform: Platform, address: string) {
    this.#platform = platform
    this.#body = platform.random.bytes(BACKLOG_BODY_BYTES)
    this.#beganMs = platform.clock.wallMs()
    let onClose: (error: Error) => void
    this.#lost = new Promise((_, reject) => {
      onClose = reject
    })
    this.#lost.catch(() => {})
    const connect = (): LightConnection => new LightConnection(platform, address, onClose)
    this.#connections = Array.from({ length: CONNECTIONS }, connect)
  }

  async createTopics(): Promise<void> {
    await this.#inParallel(CONNECTIONS, i => this.#connections[i]!.connected)
    for (let i = 0; i < BACKLOG_TOPICS; i++)
      await this.#connections[0]!.createTopic(topicOf(i), QUEUES)
  }

  /** Sends with `open` requests in flight. */
  async fill(continues: Continues, open = OPEN_SENDS): Promise<number> {
    const first = this.#sent
    await this.#inParallel(open, async sender => {
      while (continues(this.#sent - first)) {
        const n = this.#sent++
        // RocketMQ closes a connection that is idle for two minutes.
        const via = n % 1_001 === 0 ? n : sender % PRODUCER_CONNECTIONS
        const reply = await this.#ask(via, RequestCode.SEND_MESSAGE_V2, this.#sendOf(n), this.#body)
        if (reply.code === ResponseCode.SUCCESS) this.#stored.push(n)
        else this.failedSends += 1
      }
    })
    this.#filledMs = this.#platform.clock.wallMs()
    return this.#sent - first
  }

  /** Pulls all queues of the services from their start. */
  async catchUp(plan: CatchUp, continues: Continues): Promise<number> {
    const { services, expression = '*', repeats = false, rate } = plan
    const { clock } = this.#platform
    let done = 0
    let dueMs = clock.monotonicMs()
    await this.#inParallel(services * QUEUES, async queue => {
      const service = Math.floor(queue / QUEUES)
      for (let offset = '0'; continues(done); ) {
        dueMs += (BATCH * 1_000) / (rate ?? Number.POSITIVE_INFINITY)
        if (dueMs > clock.monotonicMs()) await pause(clock, dueMs - clock.monotonicMs())
        const reply = await this.#ask(service, RequestCode.PULL_MESSAGE, {
          consumerGroup: groupOf(service),
          topic: topicOf(service),
          queueId: queue % QUEUES,
          queueOffset: offset,
          maxMsgNums: BATCH,
          sysFlag: PullSysFlag.subscription | (offset === '0' ? 0 : PullSysFlag.commitOffset),
          commitOffset: offset,
          suspendTimeoutMillis: 0,
          subscription: expression,
          subVersion: 1,
          expressionType: expression.includes(' ') ? 'SQL92' : 'TAG'
        })
        done += checked(reply, EMPTY_CODES).messages
        offset = reply.extFields!['nextBeginOffset']!
        if (offset !== reply.extFields!['maxOffset']) continue
        if (!repeats) return
        offset = '0'
      }
    })
    return done
  }

  /** Pops one topic after the other with a new group, which acknowledges nothing. */
  async pop(continues: Continues): Promise<number> {
    const consumerGroup = `bench_pop${this.#popGroups++}`
    let done = 0
    await this.#inParallel(QUEUES, async queueId => {
      for (let service = 0; service < BACKLOG_TOPICS && continues(done); ) {
        const reply = await this.#ask(0, RequestCode.POP_MESSAGE, {
          consumerGroup,
          topic: topicOf(service),
          queueId,
          maxMsgNums: BATCH,
          invisibleTime: 3_600_000,
          pollTime: 0,
          bornTime: this.#platform.clock.wallMs(),
          initMode: 0,
          expType: 'TAG',
          exp: '*'
        })
        done += checked(reply, EMPTY_CODES).messages
        if (reply.messages === 0) service += 1
      }
    })
    return done
  }

  queryByKey(continues: Continues): Promise<number> {
    return this.#lookUp(continues, RequestCode.QUERY_MESSAGE, () => {
      const n = this.#stored[this.#below(this.#stored.length)]!
      const range = { beginTimestamp: 0, endTimestamp: this.#filledMs + 60_000 }
      return { topic: topicOf(n), key: `key${n}`, maxNum: BATCH, ...range }
    })
  }

  offsetByTime(continues: Continues): Promise<number> {
    return this.#lookUp(continues, RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, () => ({
      topic: topicOf(this.#below(BACKLOG_TOPICS)),
      queueId: this.#below(QUEUES),
      timestamp: this.#beganMs + this.#below(this.#filledMs - this.#beganMs)
    }))
  }

  /** Asks for the progress of groups, which `catchUp` must have created. */
  progress(continues: Continues): Promise<number> {
    return this.#lookUp(continues, RequestCode.GET_CONSUME_STATS, () => ({
      consumerGroup: groupOf(this.#below(BACKLOG_TOPICS))
    }))
  }

  close(): void {
    for (const connection of this.#connections) connection.close()
  }

  async #lookUp(continues: Continues, code: number, fieldsOf: () => object): Promise<number> {
    let done = 0
    await this.#inParallel(OPEN_LOOKUPS, async via => {
      for (; continues(done); done++) checked(await this.#ask(via, code, fieldsOf()))
    })
    return done
  }

  #sendOf(n: number): object {
    const id = String(n).padStart(32, '0')
    return sendExtFields({
      producerGroup: 'bench_producer',
      topic: topicOf(n),
      defaultTopic: 'TBW102',
      defaultTopicQueueNums: QUEUES,
      queueId: this.#below(QUEUES),
      sysFlag: 0,
      bornTimestamp: this.#platform.clock.wallMs(),
      flag: 0,
      properties: `KEYS\x01key${n}\x02UNIQ_KEY\x01${id}\x02WAIT\x01true\x02TAGS\x01tag${this.#below(TAGS)}`,
      reconsumeTimes: 0,
      unitMode: false,
      maxReconsumeTimes: null,
      batch: false,
      brokerName: null
    })
  }

  #ask(via: number, code: number, fields: object, body?: Buffer): Promise<Reply> {
    const texts: Record<string, string> = {}
    for (const [name, value] of Object.entries(fields)) texts[name] = String(value)
    const hasMessages = code === RequestCode.PULL_MESSAGE || code === RequestCode.POP_MESSAGE
    return new Promise(resolve =>
      this.#connections[via % CONNECTIONS]!.send(
        code,
        JSON.stringify(texts),
        (header, { bytes, bodyAt, end }) => {
          let messages = 0
          for (let at = bodyAt; hasMessages && at < end; at += bytes.readInt32BE(at)) messages += 1
          resolve(Object.assign(header, { messages }))
        },
        body
      )
    )
  }

  async #inParallel(count: number, work: (index: number) => Promise<void>): Promise<void> {
    await Promise.race([this.#lost, Promise.all(Array.from({ length: count }, (_, i) => work(i)))])
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit)
  }
}

const topicOf = (n: number): string => `BenchBacklog${n % BACKLOG_TOPICS}`
const groupOf = (service: number): string => `bench_backlog${service}`

function checked(reply: Reply, allowed: readonly number[] = []): Reply {
  if (reply.code === ResponseCode.SUCCESS || allowed.includes(reply.code)) return reply
  throw new Error(`a read got code ${reply.code}: ${reply.remark}`)
}
