import {
  COPYING_GROUP,
  type Credentials,
  configText,
  GetConsumerListByGroupResponseBody,
  getInt64,
  KVTable,
  parseHostText,
  RequestCode,
  ResponseCode,
  readConfigText,
  request,
  signRequest,
  TopicStatsTable
} from '../../protocol/index.ts'
import type { RemotingClient } from '../../remoting/index.ts'
import type { QueueRef } from '../../store/index.ts'
import type { SettingsFiles } from '../files/sourceFiles.ts'
import { parseSettings, type SharedSettings } from '../files/sourceSettings.ts'

const TIMEOUT_MS = 10_000
/** PullSysFlag: the request has a subscription. */
const WITH_SUBSCRIPTION = 4
const MESSAGES_PER_PULL = 32
const NO_SETTINGS = Buffer.from('{}')

/** Client for the requests that slaves and tools send to a RocketMQ broker. */
export class RemoteBroker {
  readonly address: string
  readonly #client: RemotingClient
  readonly #credentials: Credentials | null
  #hasModes = true

  /** `credentials` sign the requests; null if the broker requires none. */
  constructor(address: string, client: RemotingClient, credentials: Credentials | null) {
    this.address = address
    this.#client = client
    this.#credentials = credentials
  }

  get host(): string {
    return parseHostText(this.address)!.address
  }

  /** Reads its settings: GET_BROKER_CONFIG (26). */
  async settings(): Promise<ReadonlyMap<string, string>> {
    return readConfigText((await this.#body(RequestCode.GET_BROKER_CONFIG)).toString())
  }

  /** Changes settings, in its configuration file too: UPDATE_BROKER_CONFIG (25). */
  async configure(settings: Readonly<Record<string, string>>): Promise<void> {
    const body = Buffer.from(configText(Object.entries(settings)))
    await this.#request(RequestCode.UPDATE_BROKER_CONFIG, {}, body)
  }

  /** Returns the range of its log, and the number of bytes not yet dispatched to the queues. */
  async log(): Promise<{ start: number; end: number; notQueued: number }> {
    const { table } = KVTable.decode(await this.#body(RequestCode.GET_BROKER_RUNTIME_INFO))
    return {
      start: Number(table.get('commitLogMinOffset')),
      end: Number(table.get('commitLogMaxOffset')),
      notQueued: Number(table.get('dispatchBehindBytes') ?? 0)
    }
  }

  /** Returns what its slaves copy besides the log (`SlaveSynchronize`). */
  async shared(): Promise<SharedSettings> {
    return parseSettings(await this.files())
  }

  /** Returns the same settings in the format of the broker's files. */
  async files(): Promise<SettingsFiles> {
    const [topics, groups, offsets, delays, modes] = await Promise.all([
      this.#body(RequestCode.GET_ALL_TOPIC_CONFIG),
      this.#body(RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG),
      this.#body(RequestCode.GET_ALL_CONSUMER_OFFSET),
      this.#body(RequestCode.GET_ALL_DELAY_OFFSET),
      this.#modes()
    ])
    return { topics, mappings: NO_SETTINGS, groups, offsets, delays, modes }
  }

  /** Resolves to no modes if the broker does not have them: it is older than 5.0. */
  async #modes(): Promise<Buffer> {
    if (!this.#hasModes) return NO_SETTINGS
    const { code, body } = await this.#call(RequestCode.GET_ALL_MESSAGE_REQUEST_MODE, {})
    this.#hasModes = code !== ResponseCode.REQUEST_CODE_NOT_SUPPORTED
    return code === ResponseCode.SUCCESS && body !== null ? body : NO_SETTINGS
  }

  /** Returns the ends of a topic's queues. */
  async queueEnds(topic: string): Promise<(QueueRef & { offset: number })[]> {
    const body = await this.#body(RequestCode.GET_TOPIC_STATS_INFO, { topic })
    return [...TopicStatsTable.decode(body).offsetTable].map(([{ queueId }, { maxOffset }]) => ({
      topic,
      queueId,
      offset: maxOffset
    }))
  }

  /** Returns the ids of a group's connected consumers. One with two connections is listed twice. */
  async members(consumerGroup: string): Promise<readonly string[]> {
    const code = RequestCode.GET_CONSUMER_LIST_BY_GROUP
    const response = await this.#call(code, { consumerGroup })
    // RocketMQ reports an empty list as an error.
    if (response.code !== ResponseCode.SUCCESS) return []
    return GetConsumerListByGroupResponseBody.decode(response.body).consumerIdList
  }

  /** Returns the time up to which the timer wheel of 5.x was read (`TimerCheckpoint`), ms. */
  async timersReadMs(): Promise<number> {
    return getInt64(await this.#body(RequestCode.GET_TIMER_CHECK_POINT), 0)
  }

  /** Returns the messages of a queue from an offset on. */
  async *messages(topic: string, queueId: number, offset: number): AsyncGenerator<Buffer> {
    for (let next = offset; ; ) {
      const fields = {
        consumerGroup: COPYING_GROUP,
        topic,
        queueId,
        queueOffset: next,
        maxMsgNums: MESSAGES_PER_PULL,
        sysFlag: WITH_SUBSCRIPTION,
        commitOffset: 0,
        suspendTimeoutMillis: 0,
        subscription: '*',
        subVersion: 0,
        expressionType: 'TAG'
      }
      const { code, body, extFields } = await this.#call(RequestCode.PULL_MESSAGE, fields)
      if (code === ResponseCode.SUCCESS && body !== null) yield body
      const following = Number(extFields?.['nextBeginOffset'] ?? next)
      if (following <= next) return
      next = following
    }
  }

  async #body(code: number, fields: Readonly<Record<string, string>> = {}): Promise<Buffer> {
    return (await this.#request(code, fields)) ?? Buffer.alloc(0)
  }

  async #request(
    code: number,
    fields: Readonly<Record<string, string | number>> = {},
    body: Buffer | null = null
  ): Promise<Buffer | null> {
    const response = await this.#call(code, fields, body)
    if (response.code === ResponseCode.SUCCESS) return response.body
    throw new Error(
      `${this.address} responded to request ${code} with code ${response.code}: ${response.remark ?? ''}`
    )
  }

  #call(
    code: number,
    fields: Readonly<Record<string, string | number>>,
    body: Buffer | null = null
  ): ReturnType<RemotingClient['invoke']> {
    const texts = Object.entries(fields).map(([name, value]) => [name, String(value)])
    const command = request(code, Object.fromEntries(texts), body)
    if (this.#credentials !== null) signRequest(command, this.#credentials)
    return this.#client.invoke(this.address, command, TIMEOUT_MS)
  }
}
