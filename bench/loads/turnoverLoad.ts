import { type Platform, pause } from '../../src/platform/index.ts'
import { PullSysFlag, RequestCode, ResponseCode } from '../../src/protocol/index.ts'
import { LightConnection, type ResponseHeader } from './lightConnection.ts'
import { sendFields } from './probe.ts'

export const TURNOVER_BODY_BYTES = 1_024
const OPEN_SENDS = 256
const COMMIT_MS = 20
const GROUP = 'bench_turnover'

type Topic = 'Loud' | 'Slow'

export interface Sends {
  /** Latency of each acknowledged send, ms. */
  readonly latenciesMs: number[]
  readonly rejected: Record<Topic, number>
}

/**
 * Sends to two topics with one queue each. The group of `Loud` commits whatever is acknowledged. It
 * reads `Slow` at a distance, and counts the messages that it misses there.
 */
export class TurnoverLoad {
  /** Number of messages of `Slow` that the group leaves unread. */
  distance = 0
  lost = 0
  readonly #platform: Platform
  readonly #producer: LightConnection
  readonly #consumer: LightConnection
  readonly #body: Buffer
  /** The offset after the last acknowledged message. */
  readonly #ends: Record<Topic, number> = { Loud: 0, Slow: 0 }
  #readOffset = 0
  #reading: Promise<void> | null = null
  #isClosed = false

  constructor(platform: Platform, address: string) {
    const onClose = (error: Error): void => {
      if (!this.#isClosed) throw error
    }
    this.#platform = platform
    this.#body = platform.random.bytes(TURNOVER_BODY_BYTES)
    this.#producer = new LightConnection(platform, address, onClose)
    this.#consumer = new LightConnection(platform, address, onClose)
  }

  /** Number of messages of `Slow` that the group has not read. */
  get backlog(): number {
    return this.#ends.Slow - this.#readOffset
  }

  async start(): Promise<void> {
    await Promise.all([this.#producer.connected, this.#consumer.connected])
    for (const topic of ['Loud', 'Slow'] as const) {
      await this.#producer.createTopic(topic, 1)
      await this.#commit(topic, 0)
    }
    this.#reading = this.#consume()
  }

  /** Sends every `period`th message to `Slow`, and the others to `Loud`. */
  async send(period: number, continues: (sends: Sends) => boolean): Promise<Sends> {
    const sends: Sends = { latenciesMs: [], rejected: { Loud: 0, Slow: 0 } }
    let count = 0
    const sender = async (): Promise<void> => {
      while (continues(sends)) {
        const topic = count++ % period === 0 ? 'Slow' : 'Loud'
        const fields = sendFields(topic, 0, false, `UNIQ_KEY\x01${String(count).padStart(32, '0')}`)
        const beganMs = performance.now()
        const reply = await ask(this.#producer, RequestCode.SEND_MESSAGE_V2, fields, this.#body)
        if (reply.code !== ResponseCode.SUCCESS) sends.rejected[topic] += 1
        else {
          sends.latenciesMs.push(performance.now() - beganMs)
          this.#ends[topic] = Math.max(
            this.#ends[topic],
            Number(reply.extFields!['queueOffset']) + 1
          )
        }
      }
    }
    await Promise.all(Array.from({ length: OPEN_SENDS }, sender))
    return sends
  }

  /** Reads the rest of `Slow`, and disconnects. */
  async close(): Promise<void> {
    this.distance = 0
    while (this.backlog > 0) await pause(this.#platform.clock, COMMIT_MS)
    this.#isClosed = true
    await this.#reading
    this.#producer.close()
    this.#consumer.close()
  }

  async #consume(): Promise<void> {
    while (!this.#isClosed) {
      const endMs = performance.now() + COMMIT_MS
      while (this.backlog > this.distance && performance.now() < endMs) await this.#pull()
      await Promise.all([
        this.#commit('Loud', this.#ends.Loud),
        this.#commit('Slow', this.#readOffset)
      ])
      await pause(this.#platform.clock, Math.max(0, endMs - performance.now()))
    }
  }

  async #pull(): Promise<void> {
    const reply = await ask(this.#consumer, RequestCode.PULL_MESSAGE, {
      ...{ consumerGroup: GROUP, topic: 'Slow', queueId: '0', maxMsgNums: '32' },
      ...{ queueOffset: String(this.#readOffset), commitOffset: '0', suspendTimeoutMillis: '0' },
      ...{ sysFlag: String(PullSysFlag.subscription), subscription: '*', subVersion: '1' }
    })
    const next = Number(reply.extFields?.['nextBeginOffset'] ?? this.#readOffset)
    this.lost += next - this.#readOffset - reply.messages
    this.#readOffset = next
  }

  async #commit(topic: Topic, offset: number): Promise<void> {
    const fields = { consumerGroup: GROUP, topic, queueId: '0', commitOffset: String(offset) }
    await ask(this.#consumer, RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  }
}

function ask(
  connection: LightConnection,
  code: number,
  fields: Record<string, string>,
  body?: Buffer
): Promise<ResponseHeader & { readonly messages: number }> {
  return new Promise(resolve =>
    connection.send(
      code,
      JSON.stringify(fields),
      (header, { bytes, bodyAt, end }) => {
        let messages = 0
        for (let at = bodyAt; at < end; at += bytes.readInt32BE(at)) messages += 1
        resolve(Object.assign(header, { messages }))
      },
      body
    )
  )
}
