/** Fills a broker with topics, messages and timers at the least CPU cost. */
import {
  CreateTopicListRequestBody,
  encodeBatch,
  encodeProperties,
  RequestCode,
  ResponseCode,
  request
} from '../../src/protocol/index.ts'
import type { RemotingClient } from '../../src/remoting/index.ts'
import { sendFields } from './probe.ts'
import { pause } from './rateLimitedSends.ts'

export const QUEUES = 4
const BATCH = 100
const LIST_MAX = 500
const BUSY_PAUSE_MS = 100
const TIMEOUT_MS = 120_000
const BODY = Buffer.alloc(64, 'x')
const DAY_MS = 86_400_000
/** A busy disk, a slow commit and an election. */
const RETRIED: readonly number[] = [
  ResponseCode.SYSTEM_BUSY,
  ResponseCode.SERVICE_NOT_AVAILABLE,
  ResponseCode.FLUSH_SLAVE_TIMEOUT
]

export const topicName = (i: number): string => `topic-${String(i).padStart(6, '0')}`

const uniqueKey = (i: number): string => String(i).padStart(32, '0')

export class Filler {
  readonly #client: RemotingClient
  readonly #address: string
  readonly #topics: number

  /** Without topics of its own, it sends to BenchmarkTest. */
  constructor(client: RemotingClient, address: string, topics: number) {
    this.#client = client
    this.#address = address
    this.#topics = topics
  }

  async createTopics(): Promise<void> {
    for (let from = 0; from < this.#topics; from += LIST_MAX) {
      const list = Array.from({ length: Math.min(LIST_MAX, this.#topics - from) }, (_, i) => ({
        topicName: topicName(from + i),
        readQueueNums: QUEUES,
        writeQueueNums: QUEUES,
        perm: 6,
        topicFilterType: 'SINGLE_TAG' as const,
        topicSysFlag: 0,
        order: false,
        attributes: new Map<string, string>()
      }))
      const body = CreateTopicListRequestBody.encode({ topicConfigList: list })
      await this.#call(RequestCode.UPDATE_AND_CREATE_TOPIC_LIST, null, body)
    }
  }

  /** Spreads messages over all queues. Each has a UNIQ_KEY, so it is in the key index. */
  sendMessages(messages: number): Promise<void> {
    return inParallel(Math.ceil(messages / BATCH), 16, at => {
      const batch = Array.from({ length: BATCH }, (_, i) => ({
        flag: 0,
        body: BODY,
        properties: Buffer.from(
          `TAGS\u0001t${i % 4}\u0002UNIQ_KEY\u0001${uniqueKey(at * BATCH + i)}\u0002`
        )
      }))
      const queueId = Math.floor(at / Math.max(1, this.#topics)) % QUEUES
      const fields = sendFields(this.#topic(at), queueId, true)
      return this.#call(RequestCode.SEND_BATCH_MESSAGE, fields, encodeBatch(batch))
    })
  }

  /** Schedules messages for the day after tomorrow. */
  sendTimers(timers: number): Promise<void> {
    return inParallel(timers, 1_024, at => {
      const properties = encodeProperties([
        ['UNIQ_KEY', uniqueKey(at)],
        ['TIMER_DELAY_MS', String(2 * DAY_MS + ((at * 7_919) % (DAY_MS / 2)))]
      ])
      const fields = sendFields(this.#topic(at >> 8), at % QUEUES, false, String(properties))
      return this.#call(RequestCode.SEND_MESSAGE_V2, fields, BODY)
    })
  }

  #topic(at: number): string {
    return this.#topics === 0 ? 'BenchmarkTest' : topicName(at % this.#topics)
  }

  async #call(code: number, fields: Record<string, string> | null, body: Buffer): Promise<void> {
    for (; ; await pause(BUSY_PAUSE_MS)) {
      const command = request(code, fields, body)
      const response = await this.#client.invoke(this.#address, command, TIMEOUT_MS)
      if (response.code === ResponseCode.SUCCESS) return
      if (!RETRIED.includes(response.code))
        throw new Error(`request ${code}: ${response.code} ${response.remark}`)
    }
  }
}

async function inParallel(
  count: number,
  open: number,
  run: (at: number) => Promise<void>
): Promise<void> {
  let next = 0
  const loop = async (): Promise<void> => {
    while (next < count) await run(next++)
  }
  await Promise.all(Array.from({ length: open }, loop))
}
