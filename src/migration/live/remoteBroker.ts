import { type Clock, Mutex, pause } from '../../platform/index.ts'
import {
  type Checked,
  COPYING_GROUP,
  type CodeOf,
  type Credentials,
  configText,
  type FieldsOf,
  GetConsumerListByGroupResponseBody,
  gapsOf,
  getInt64,
  KVTable,
  parseHostText,
  QueryConsumeQueueResponseBody,
  type QueueGaps,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  type ResponseTexts,
  readConfigText,
  requestOf,
  responseHeader,
  signRequest,
  TopicStatsTable
} from '../../protocol/index.ts'
import type { RemotingClient } from '../../remoting/index.ts'
import { PullStatus, type TopicSettings } from '../../store/index.ts'
import type { SettingsFiles } from '../files/sourceFiles.ts'
import { parseSettings, type SharedSettings } from '../files/sourceSettings.ts'
import { type QueueRange, queueCount, type TopicRanges } from '../queueRanges.ts'

/** Any response may queue behind megabytes of pulled messages. */
const TIMEOUT = { idleMs: 10_000, totalMs: 120_000 }
/** Time for which the broker may dispatch nothing to its queues, ms. */
export const DISPATCH_STALL_MS = 10_000
export const DISPATCH_POLL_MS = 20
/** PullSysFlag: the request has a subscription. */
const WITH_SUBSCRIPTION = 4
const MESSAGES_PER_PULL = 32
const NO_SETTINGS = Buffer.from('{}')
/** Makes RocketMQ 5 address the physical queues of a static topic. */
const PHYSICAL = { lo: false }
/** Responses to a pull that has found nothing at its offset. */
const EMPTY_PULLS: readonly number[] = [
  ResponseCode.PULL_NOT_FOUND,
  ResponseCode.PULL_RETRY_IMMEDIATELY,
  ResponseCode.PULL_OFFSET_MOVED,
  ResponseCode.TOPIC_NOT_EXIST
]
/** Remarks with which 4.x (code 1) and 5.x reject an account. */
const ACCOUNT_PROBLEM = /AclException|accessKey|authentica|authoriz|signature|credential/i

export interface LogState {
  readonly start: number
  readonly end: number
  readonly notQueued: number
}

/** A broker has responded with an error. */
export class BrokerRejection extends Error {
  override readonly name = 'BrokerRejection'
  readonly code: number

  constructor(address: string, requestCode: number, { code, remark }: RemotingCommand) {
    // RocketMQ appends a Java stack frame.
    const reason = (remark ?? '').replace(/, org\.apache\..*/s, '')
    const remedy = ACCOUNT_PROBLEM.test(reason)
      ? '. Use one of its admin accounts: in LEDGERMQ_ACCESS_KEY and LEDGERMQ_SECRET_KEY for mqadmin, in innerClientAuthenticationCredentials for a broker'
      : ''
    super(`${address} rejected request ${requestCode} with code ${code}: ${reason}${remedy}`)
    this.code = code
  }
}

/** Client for the requests that slaves and tools send to a RocketMQ broker. */
export class RemoteBroker {
  readonly address: string
  readonly #client: RemotingClient
  readonly #credentials: Credentials | null
  #check = (): void => {}
  #hasModes = true
  readonly #logReads = new Mutex()

  /** `credentials` sign the requests; null if the broker requires none. */
  constructor(address: string, client: RemotingClient, credentials: Credentials | null) {
    this.address = address
    this.#client = client
    this.#credentials = credentials
  }

  /** Returns a client whose requests fail when `check` throws. */
  guardedBy(check: () => void): RemoteBroker {
    const guarded = new RemoteBroker(this.address, this.#client, this.#credentials)
    guarded.#check = check
    return guarded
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
    await this.request(RequestCode.UPDATE_BROKER_CONFIG, {}, body)
  }

  /**
   * Returns the range of its log, and the number of bytes not yet dispatched to the queues. Poll
   * sparingly: RocketMQ 5 scans its whole timer wheel for each response. Calls during a request
   * share the next one.
   */
  log(): Promise<LogState> {
    return this.#logReads.coalesce(() => this.#readLog())
  }

  async #readLog(): Promise<LogState> {
    const table = await this.status()
    return {
      start: Number(table.get('commitLogMinOffset')),
      end: Number(table.get('commitLogMaxOffset')),
      notQueued: Number(table.get('dispatchBehindBytes') ?? 0)
    }
  }

  /**
   * Resolves when the messages before a log position are in their queues, to the position up to
   * which they are. Until then, a queue could be mistaken for that of a recreated topic. Null
   * stands for the current end of the log.
   */
  async awaitDispatched(position: number | null, clock: Clock): Promise<number> {
    let deadlineMs = 0
    for (let dispatched = Number.NEGATIVE_INFINITY; ; ) {
      const { end, notQueued } = await this.log()
      position ??= end
      if (end - notQueued > dispatched) deadlineMs = clock.monotonicMs() + DISPATCH_STALL_MS
      dispatched = end - notQueued
      if (dispatched >= position) return dispatched
      if (clock.monotonicMs() > deadlineMs)
        throw new Error(`the master still has ${notQueued} bytes to dispatch to its queues`)
      await pause(clock, DISPATCH_POLL_MS)
    }
  }

  /** Returns what `mqadmin brokerStatus` shows. */
  async status(): Promise<ReadonlyMap<string, string>> {
    return KVTable.decode(await this.#body(RequestCode.GET_BROKER_RUNTIME_INFO)).table
  }

  /** Returns the time at which it started, as it reports it. */
  async bootTime(): Promise<string> {
    return (await this.status()).get('bootTimestamp') ?? ''
  }

  /** Returns the store time up to which it may have deleted its log, ms; 0 if it has all of it. */
  async expiredMs(): Promise<number> {
    const status = await this.status()
    if (Number(status.get('commitLogMinOffset')) <= 0) return 0
    const earliestMs = Number(status.get('earliestMessageTimeStamp'))
    return earliestMs > 0 ? earliestMs : Number.POSITIVE_INFINITY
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
    const { code, body } = await this.call(RequestCode.GET_ALL_MESSAGE_REQUEST_MODE, {})
    this.#hasModes = code !== ResponseCode.REQUEST_CODE_NOT_SUPPORTED
    return code === ResponseCode.SUCCESS && body !== null ? body : NO_SETTINGS
  }

  /**
   * Returns the ranges of a topic's queues, and of the queues `more` that it may once have had.
   * Omits those that the broker does not report.
   */
  async ranges(settings: TopicSettings, more: Iterable<number> = []): Promise<TopicRanges> {
    const topic = settings.topicName
    const ranges = new Map<number, QueueRange>()
    const code = RequestCode.GET_TOPIC_STATS_INFO
    const stats = await this.call(code, { topic, ...PHYSICAL })
    if (stats.code === ResponseCode.TOPIC_NOT_EXIST) return ranges
    if (stats.code !== ResponseCode.SUCCESS) throw new BrokerRejection(this.address, code, stats)
    for (const [{ queueId }, queue] of TopicStatsTable.decode(stats.body).offsetTable)
      ranges.set(queueId, { first: queue.minOffset, end: queue.maxOffset })
    // The statistics of 4.x omit the queues that can only be read.
    for (const queueId of new Set([...Array(queueCount(settings)).keys(), ...more])) {
      const range = ranges.get(queueId) ?? (await this.range(topic, queueId))
      if (range !== null) ranges.set(queueId, range)
    }
    return ranges
  }

  /** Returns the gaps in a topic's queues (R-F2), by queue id. Rejects as `request`. */
  async gaps(topic: string): Promise<Map<number, QueueGaps>> {
    const body = await this.request(RequestCode.GET_TOPIC_STATS_INFO, { topic, ...PHYSICAL })
    const { offsetTable } = TopicStatsTable.decode(body)
    return new Map(offsetTable.map(([{ queueId }, range]) => [queueId, gapsOf(range)]))
  }

  /** Returns the range of one queue; null if the broker does not report it. */
  async range(topic: string, queueId: number): Promise<QueueRange | null> {
    const offsetOf = async (code: CodeOf<'GET_MIN_OFFSET' | 'GET_MAX_OFFSET'>) => {
      const response = await this.call(code, { topic, queueId, ...PHYSICAL })
      if (response.code !== ResponseCode.SUCCESS) return undefined
      return Math.max(0, responseHeader(code, response).offset)
    }
    const [first, end] = await Promise.all([
      offsetOf(RequestCode.GET_MIN_OFFSET),
      offsetOf(RequestCode.GET_MAX_OFFSET)
    ])
    return first === undefined || end === undefined ? null : { first, end }
  }

  /**
   * Returns the log position of a queue's first message; null if it has none. Unlike a pull, this
   * needs no read permission on the topic.
   */
  async queueStart(topic: string, queueId: number): Promise<number | null> {
    const range = await this.range(topic, queueId)
    if (range === null || range.first >= range.end) return null
    return this.positionAt(topic, queueId, range.first)
  }

  /** Returns the log position of the message at an offset; null if there is none. */
  async positionAt(topic: string, queueId: number, index: number): Promise<number | null> {
    const fields = { topic, queueId, index, count: 1 }
    const { code, body } = await this.call(RequestCode.QUERY_CONSUME_QUEUE, fields)
    if (code !== ResponseCode.SUCCESS || body === null) return null
    return QueryConsumeQueueResponseBody.decode(body).queueData?.[0]?.physicOffset ?? null
  }

  /**
   * Returns the message at an offset; null if there is none. Unlike a pull, this needs no read
   * permission on the topic.
   */
  async messageAt(topic: string, queueId: number, index: number): Promise<Buffer | null> {
    const offset = await this.positionAt(topic, queueId, index)
    if (offset === null) return null
    const { code, body } = await this.call(RequestCode.VIEW_MESSAGE_BY_ID, { topic, offset })
    return code === ResponseCode.SUCCESS ? body : null
  }

  /** Returns the ids of a group's connected consumers. One with two connections is listed twice. */
  async members(consumerGroup: string): Promise<readonly string[]> {
    const code = RequestCode.GET_CONSUMER_LIST_BY_GROUP
    const response = await this.call(code, { consumerGroup })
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
    for (let from = offset; ; ) {
      const { bytes, next } = await this.pull(topic, queueId, from, MESSAGES_PER_PULL)
      if (bytes.length > 0) yield bytes
      if (next <= from) return
      from = next
    }
  }

  /**
   * Returns up to `count` stored messages, and the offset at which to continue. Rejects with
   * BrokerRejection if the queue may not be read.
   */
  async pull(
    topic: string,
    queueId: number,
    offset: number,
    count: number
  ): Promise<{ bytes: Buffer; next: number }> {
    const response = await this.call(RequestCode.PULL_MESSAGE, {
      consumerGroup: COPYING_GROUP,
      topic,
      queueId,
      queueOffset: offset,
      maxMsgNums: count,
      sysFlag: WITH_SUBSCRIPTION,
      commitOffset: 0,
      suspendTimeoutMillis: 0,
      subscription: '*',
      subVersion: 0,
      expressionType: 'TAG',
      ...PHYSICAL
    })
    // This is not the end of the queue. The broker has waited, so no pause is needed.
    if (response.remark === PullStatus.NO_MEMORY)
      return await this.pull(topic, queueId, offset, count)
    const { code, body } = response
    const header: ResponseTexts<'PULL_MESSAGE'> = response.extFields ?? {}
    if (code !== ResponseCode.SUCCESS && !EMPTY_PULLS.includes(code))
      throw new BrokerRejection(this.address, RequestCode.PULL_MESSAGE, response)
    return {
      bytes: (code === ResponseCode.SUCCESS ? body : null) ?? Buffer.alloc(0),
      next: Number(header.nextBeginOffset ?? offset)
    }
  }

  async #body(code: RequestCode): Promise<Buffer> {
    return (await this.request(code)) ?? Buffer.alloc(0)
  }

  /** Resolves to the response's body. Rejects with BrokerRejection unless it is a SUCCESS. */
  async request<C extends RequestCode, F extends FieldsOf<C>>(
    code: C,
    fields?: Checked<C, F>,
    body: Buffer | null = null
  ): Promise<Buffer | null> {
    const response = await this.call<C, F>(code, fields, body)
    if (response.code === ResponseCode.SUCCESS) return response.body
    throw new BrokerRejection(this.address, code, response)
  }

  /** Resolves to the response, whatever its code. */
  async call<C extends RequestCode, F extends FieldsOf<C>>(
    code: C,
    fields?: Checked<C, F>,
    body: Buffer | null = null
  ): Promise<RemotingCommand> {
    this.#check()
    const command = requestOf<C, F>(code, fields, body)
    command.extFields ??= {}
    if (this.#credentials !== null) signRequest(command, this.#credentials)
    return await this.#client.invoke(this.address, command, TIMEOUT)
  }
}
