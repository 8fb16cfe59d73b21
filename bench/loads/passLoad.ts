import { forEachConcurrently, type Platform } from '../../src/platform/index.ts'
import { RequestCode } from '../../src/protocol/index.ts'
import { LightConnection } from './lightConnection.ts'
import { sendFields } from './probe.ts'

const OPEN_REQUESTS = 32
const FILLER = 'Filler'
const FILLER_BYTES = 1024 * 1024

/** Gives many topics a group and a backlog each, so that retention has to decide for all. */
export class PassLoad {
  readonly #connection: LightConnection
  readonly #platform: Platform
  readonly #topics: string[] = []

  constructor(platform: Platform, address: string) {
    this.#platform = platform
    this.#connection = new LightConnection(platform, address, () => {})
  }

  async growTo(count: number): Promise<void> {
    const connection = this.#connection
    await connection.connected
    await connection.createTopic(FILLER, 1)
    const first = this.#topics.length
    const added = Array.from({ length: count - first }, (_, at) => `Topic${first + at}`)
    const create = async (topic: string): Promise<void> => {
      await connection.createTopic(topic, 1)
      const group = { groupName: `of${topic}` }
      const body = Buffer.from(JSON.stringify(group))
      await connection.invoke(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body)
      const fields = { consumerGroup: group.groupName, topic, queueId: '0', commitOffset: '0' }
      await connection.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
    }
    await forEachConcurrently(added, create, OPEN_REQUESTS)
    this.#topics.push(...added)
  }

  /** Sends a message to each topic, and then more than `bytes` that nobody reads. */
  async fill(bytes: number): Promise<void> {
    await forEachConcurrently(this.#topics, topic => this.#send(topic, 100), OPEN_REQUESTS)
    for (let sent = 0; sent <= bytes; sent += FILLER_BYTES) await this.#send(FILLER, FILLER_BYTES)
  }

  /** Resolves to the time that the leader takes to decide what is deleted and kept, ms. */
  async timePass(): Promise<number> {
    const beganMs = performance.now()
    await this.#connection.invoke(RequestCode.DELETE_EXPIRED_COMMITLOG, {})
    return performance.now() - beganMs
  }

  close(): void {
    this.#connection.close()
  }

  async #send(topic: string, bytes: number): Promise<void> {
    const body = this.#platform.random.bytes(bytes)
    await this.#connection.invoke(
      RequestCode.SEND_MESSAGE_V2,
      sendFields(topic, 0, false, ''),
      body
    )
  }
}
