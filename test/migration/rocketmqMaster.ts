import type { Test } from 'tap'
import { type Listener, type Socket, silentLogger } from '../../src/platform/index.ts'
import {
  configText,
  decodeStoredMessage,
  GetConsumerListByGroupResponseBody,
  getInt64,
  HeartbeatData,
  isHoldingTopic,
  KVTable,
  type MessageQueue,
  propertiesText,
  putInt32,
  putInt64,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  readConfigText,
  response,
  TopicConfigSerializeWrapper,
  TopicQueueMappingSerializeWrapper,
  TopicStatsTable
} from '../../src/protocol/index.ts'
import { type Connection, RemotingServer, type RequestHandler } from '../../src/remoting/index.ts'
import { platform } from '../broker/helpers.ts'
import { RecordedLog, SEGMENT_BYTES } from '../broker/recordedLog.ts'
import { recordedFiles } from '../store/archive.ts'
import { compareText } from '../store/helpers.ts'

/** `haTransferBatchSize` */
const FRAME_BYTES_MAX = 32_768
const SETTINGS = {
  brokerClusterName: 'DefaultCluster',
  brokerName: 'broker-a',
  brokerId: '0',
  brokerIP1: '127.0.0.1',
  brokerRole: 'ASYNC_MASTER',
  brokerPermission: '6',
  slaveReadEnable: 'false',
  transactionTimeOut: '6000',
  messageDelayLevel: '1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h'
}

/** The log and the files in `config/` of a real broker. */
export interface Recorded {
  readonly log: RecordedLog
  readonly config: (name: string) => Buffer | undefined
}

/**
 * A RocketMQ master that starts with the recorded store of a real one. It sends its log to slaves
 * as `HAConnection` does, serves requests from slaves and tools, and accepts messages.
 */
export class RocketMqMaster {
  readonly settings: Map<string, string>
  /** Codes of clients' requests. */
  readonly asked: number[] = []
  /** Called when its settings have changed. */
  configured: () => void = () => {}
  /** Returns the remark with which a request is rejected; null to serve it. */
  rejects: (request: RemotingCommand) => string | null = () => null
  /** Client ids by the connections of their heartbeats, as in `ConsumerGroupInfo`. */
  readonly #consumers = new Map<Connection, string>()
  /** Slaves get no bytes from here on. */
  #sendsTo = Number.POSITIVE_INFINITY
  readonly #config: Recorded['config']
  readonly log: RecordedLog
  readonly #server: RemotingServer
  readonly #slaves = new Map<Socket, number>()
  #ha: Listener | null = null
  /** Start of the log that is left. */
  minOffset = 0
  /** Whether it still lists expired messages and their positions, as RocketMQ 4 does. */
  listsExpired = true
  /** Bytes of the log that are not in the queues yet: the last message of each. */
  notQueued = 0
  /** End of what is committed; null if everything is. */
  committed: number | null = null

  constructor(
    { log, config }: Recorded,
    settings: Readonly<Record<string, string>> = {},
    port = 0,
    network = platform.network
  ) {
    const { clock } = platform
    this.log = log
    this.#config = config
    this.settings = new Map(Object.entries({ ...SETTINGS, ...settings }))
    this.#server = new RemotingServer({ clock, network, logger: silentLogger, port })
  }

  static async start(
    t: Test,
    archive: string,
    network = platform.network
  ): Promise<RocketMqMaster> {
    const files = recordedFiles(`test/vectors/store/${archive}`)
    const names = [...files.keys()].filter(name => name.includes('/commitlog/')).sort(compareText)
    const log = new RecordedLog(names.map(name => files.get(name)!))
    const master = new RocketMqMaster(
      {
        log,
        config: name => files.get(`store/config/${name}`)
      },
      {},
      0,
      network
    )
    await master.start()
    t.teardown(() => master.stop())
    return master
  }

  get address(): string {
    return `127.0.0.1:${this.#server.port}`
  }

  /** Starts it anew after `stop`, with the settings in its file and `lines` after them. */
  async again(t: Test, lines: string): Promise<RocketMqMaster> {
    const recorded = { log: this.log, config: this.#config }
    const settings = Object.fromEntries([...this.settings, ...readConfigText(lines)])
    const master = new RocketMqMaster(recorded, settings, Number(settings['listenPort']))
    await master.start()
    t.teardown(() => master.stop())
    return master
  }

  /** Next offsets of all queues, as `topic/queueId`. */
  get ends(): Map<string, number> {
    return this.log.ends
  }

  async stop(): Promise<void> {
    for (const slave of this.#slaves.keys()) slave.destroy()
    await Promise.all([this.#server.stop(), this.#ha?.close()])
  }

  /** Stores a message as `RecordedLog.add`, and sends it to the slaves. */
  add(...message: Parameters<RecordedLog['add']>): number {
    const queueOffset = this.log.add(...message)
    for (const slave of this.#slaves.keys()) this.#serve(slave)
    return queueOffset
  }

  /** Position of the last message. */
  get lastPosition(): number {
    return this.log.records.at(-1)!.at
  }

  /** Ids of connected consumers, one for each connection. */
  get consumers(): readonly string[] {
    return [...this.#consumers].flatMap(([connection, id]) => (connection.closed ? [] : [id]))
  }

  /** Sends slaves the log up to this position only. */
  sendTo(position: number): void {
    this.#sendsTo = position
    for (const slave of this.#slaves.keys()) this.#serve(slave)
  }

  /** Breaks the connections of all slaves. */
  breakOff(): void {
    for (const slave of this.#slaves.keys()) slave.destroy()
  }

  async start(): Promise<void> {
    this.#ha = await platform.network.listen({ host: '127.0.0.1', port: 0 }, socket =>
      this.#serveSlave(socket)
    )
    this.settings.set('haListenPort', String(this.#ha.port))
    const handlers: [number, RequestHandler][] = [
      [RequestCode.HEART_BEAT, (request, connection) => this.#heartbeat(request, connection)],
      [RequestCode.GET_CONSUMER_LIST_BY_GROUP, () => this.#members()],
      [RequestCode.GET_BROKER_CONFIG, () => respond(configText(this.settings))],
      [RequestCode.UPDATE_BROKER_CONFIG, ({ body }) => this.#configure(body!)],
      [RequestCode.GET_BROKER_RUNTIME_INFO, () => this.#runtimeInfo()],
      [RequestCode.GET_ALL_TOPIC_CONFIG, () => this.#topics()],
      [RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG, () => this.#file('subscriptionGroup.json')],
      [RequestCode.GET_ALL_CONSUMER_OFFSET, () => this.#offsets()],
      [RequestCode.GET_ALL_DELAY_OFFSET, () => this.#file('delayOffset.json')],
      [RequestCode.GET_ALL_MESSAGE_REQUEST_MODE, () => this.#modes()],
      [RequestCode.GET_TIMER_CHECK_POINT, () => this.#timerCheckpoint()],
      [RequestCode.GET_TOPIC_STATS_INFO, request => this.#topicStats(request)],
      [RequestCode.PULL_MESSAGE, request => this.#pull(request)],
      [RequestCode.GET_MIN_OFFSET, request => this.#offset(request, 'first')],
      [RequestCode.GET_MAX_OFFSET, request => this.#offset(request, 'end')],
      [RequestCode.QUERY_CONSUME_QUEUE, request => this.#unit(request)],
      [RequestCode.VIEW_MESSAGE_BY_ID, request => this.#view(request)],
      [RequestCode.SEND_MESSAGE, request => this.#send(request)],
      [RequestCode.SEND_MESSAGE_V2, request => this.#send(request)]
    ]
    for (const [code, handle] of handlers) this.#server.handle(code, this.#noted(handle))
    this.#server.handleDefault(this.#noted(() => response(ResponseCode.SUCCESS)))
    await this.#server.start()
    this.settings.set('listenPort', String(this.#server.port))
  }

  /** Serves a further request. */
  handle(code: number, handle: RequestHandler): void {
    this.#server.handle(code, this.#noted(handle))
  }

  /** Makes it keep the offsets that are committed, and no others. Returns them by `topic@group`. */
  keepOffsets(): Record<string, Record<string, number>> {
    const offsetTable: Record<string, Record<string, number>> = {}
    this.handle(RequestCode.UPDATE_CONSUMER_OFFSET, ({ extFields }) => {
      const { topic, consumerGroup, queueId = '', commitOffset } = extFields!
      const name = `${topic}@${consumerGroup}`
      offsetTable[name] = { ...offsetTable[name], [queueId]: Number(commitOffset) }
      return response(ResponseCode.SUCCESS)
    })
    this.handle(RequestCode.GET_ALL_CONSUMER_OFFSET, () => respond(JSON.stringify({ offsetTable })))
    return offsetTable
  }

  #noted(handle: RequestHandler): RequestHandler {
    return (request, connection) => {
      this.asked.push(request.code)
      const remark = this.rejects(request)
      return remark === null
        ? handle(request, connection)
        : response(ResponseCode.SYSTEM_ERROR, remark)
    }
  }

  #heartbeat({ body }: RemotingCommand, connection: Connection): RemotingCommand {
    this.#consumers.set(connection, HeartbeatData.decode(body).clientID)
    return response(ResponseCode.SUCCESS)
  }

  #members(): RemotingCommand {
    const { consumers } = this
    if (consumers.length === 0) return response(ResponseCode.SYSTEM_ERROR, 'no consumer')
    return respond(GetConsumerListByGroupResponseBody.encode({ consumerIdList: [...consumers] }))
  }

  #configure(body: Buffer): RemotingCommand {
    for (const [key, value] of readConfigText(body.toString())) this.settings.set(key, value)
    this.configured()
    return response(ResponseCode.SUCCESS)
  }

  #runtimeInfo(): RemotingCommand {
    const table = new Map([
      ['dispatchBehindBytes', String(this.notQueued)],
      ['commitLogMinOffset', String(this.minOffset)],
      ['commitLogMaxOffset', String(this.committed ?? this.log.end)]
    ])
    return respond(KVTable.encode({ table }))
  }

  #file(name: string): RemotingCommand {
    return respond(this.#config(name) ?? '')
  }

  /** Returns the recorded checkpoint, but the present time in a rollback, which waits for it. */
  #timerCheckpoint(): RemotingCommand {
    if (this.settings.get('brokerPermission') !== '0') return this.#file('timercheck')
    const body = Buffer.alloc(8)
    body.writeBigInt64BE(BigInt(Math.round(platform.clock.wallMs())))
    return response(ResponseCode.SUCCESS, null, null, body)
  }

  #topics(): RemotingCommand {
    const mappings = this.#config('topicQueueMapping.json')
    if (mappings === undefined) return this.#file('topics.json')
    const { topicQueueMappingInfoMap } = TopicQueueMappingSerializeWrapper.decode(mappings)
    const topics = TopicConfigSerializeWrapper.decode(this.#config('topics.json')!)
    const topicQueueMappingDetailMap = topicQueueMappingInfoMap
    return respond(TopicConfigSerializeWrapper.encode({ ...topics, topicQueueMappingDetailMap }))
  }

  #modes(): RemotingCommand {
    const modes = this.#config('messageRequestMode.json')
    if (modes !== undefined) return respond(modes)
    return response(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, 'request type 402 not supported')
  }

  /** Those of all groups, whichever file has them. */
  #offsets(): RemotingCommand {
    return this.#file(
      this.#config('lmqConsumerOffset.json') ? 'lmqConsumerOffset.json' : 'consumerOffset.json'
    )
  }

  #topicStats({ extFields }: RemotingCommand): RemotingCommand {
    const { topic = '' } = extFields ?? {}
    const { brokerName } = SETTINGS
    const { topicConfigTable } = TopicConfigSerializeWrapper.decode(this.#config('topics.json')!)
    const length = topicConfigTable.get(topic)?.writeQueueNums ?? 0
    const offsetTable = Array.from({ length }, (_, queueId) => {
      const maxOffset = this.ends.get(`${topic}/${queueId}`) ?? 0
      const queued = Math.max(0, maxOffset - (this.notQueued > 0 ? 1 : 0))
      // RocketMQ 4 does not advance it if all messages of the queue have expired.
      const minOffset =
        this.#queue(topic, queueId)[0]?.queueOffset ?? (this.listsExpired ? 0 : maxOffset)
      const ends = { minOffset, maxOffset: queued, lastUpdateTimestamp: 0 }
      return [{ topic, brokerName, queueId }, ends] as [MessageQueue, typeof ends]
    })
    return respond(TopicStatsTable.encode({ offsetTable, topicPutTps: 0 }))
  }

  /** Returns the messages of a queue that have not expired. */
  #queue(topic: string, queueId: number): RecordedLog['records'] {
    return this.log.records
      .filter(record => record.topic === topic && record.queueId === queueId)
      .filter(({ at, isDeleted }) => at >= this.minOffset && !isDeleted)
  }

  #offset({ extFields }: RemotingCommand, which: 'first' | 'end'): RemotingCommand {
    const { topic = '', queueId } = extFields ?? {}
    const end = this.ends.get(`${topic}/${queueId}`) ?? 0
    const first =
      this.#queue(topic, Number(queueId))[0]?.queueOffset ?? (this.listsExpired ? 0 : end)
    return response(ResponseCode.SUCCESS, null, texts({ offset: { first, end }[which] }))
  }

  #unit({ extFields }: RemotingCommand): RemotingCommand {
    const { topic = '', queueId, index } = extFields ?? {}
    const units = this.log.records
      .filter(each => each.topic === topic && each.queueId === Number(queueId) && !each.isDeleted)
      .filter(({ queueOffset }) => queueOffset === Number(index))
      .filter(({ at }) => this.listsExpired || at >= this.minOffset)
    return respond(JSON.stringify({ queueData: units.map(({ at }) => ({ physicOffset: at })) }))
  }

  #view({ extFields }: RemotingCommand): RemotingCommand {
    const { at, size } = this.log.records.find(each => each.at === Number(extFields?.['offset']))!
    const bytes = this.log.bytes.subarray(at, at + size)
    const { topic, properties } = decodeStoredMessage(bytes)
    // RocketMQ checks this since 5.5.1.
    if (extFields?.['topic'] !== (isHoldingTopic(topic) ? properties.get('REAL_TOPIC') : topic))
      return response(ResponseCode.NO_PERMISSION, 'The topic does not match the message')
    return response(ResponseCode.SUCCESS, null, null, bytes)
  }

  #pull({ extFields }: RemotingCommand): RemotingCommand {
    const { topic, queueId, queueOffset, maxMsgNums } = extFields ?? {}
    const found = this.#queue(topic!, Number(queueId))
      .filter(record => record.queueOffset >= Number(queueOffset))
      .slice(0, Number(maxMsgNums))
    const next = (found.at(-1)?.queueOffset ?? Number(queueOffset) - 1) + 1
    const bytes = found.map(({ at, size }) => this.log.bytes.subarray(at, at + size))
    const code = found.length > 0 ? ResponseCode.SUCCESS : ResponseCode.PULL_NOT_FOUND
    const fields = { nextBeginOffset: next, minOffset: 0, maxOffset: next, suggestWhichBrokerId: 0 }
    return response(code, null, texts(fields), Buffer.concat(bytes))
  }

  #send({ extFields, body }: RemotingCommand): RemotingCommand {
    if (this.settings.get('brokerRole') === 'SLAVE')
      return response(ResponseCode.SERVICE_NOT_AVAILABLE, 'service not available now')
    const { b = '', e = '0', i = '', topic = b, queueId = e, properties = i } = extFields ?? {}
    const queueOffset = this.add(
      ...place(topic, Number(queueId), body ?? Buffer.alloc(0), properties)
    )
    const msgId = this.lastPosition.toString(16).padStart(32, '0')
    return response(ResponseCode.SUCCESS, null, texts({ msgId, queueId, queueOffset }))
  }

  #serveSlave(socket: Socket): void {
    const capacity = Buffer.alloc(8)
    let filled = 0
    socket.onData({
      nextSpace: () => capacity.subarray(filled),
      received: bytes => {
        filled += bytes
        if (filled < 8) return
        filled = 0
        if (this.#slaves.has(socket)) return
        const from = getInt64(capacity, 0)
        const { end } = this.log
        const lastSegment = end - (end % SEGMENT_BYTES)
        this.#slaves.set(socket, from === 0 ? lastSegment : from)
        this.#serve(socket)
      }
    })
    socket.onClose(() => this.#slaves.delete(socket))
  }

  /** Sends what the slave lacks, or a heartbeat. */
  #serve(slave: Socket): void {
    const { bytes } = this.log
    let from = this.#slaves.get(slave)!
    const end = Math.max(from, Math.min(this.log.end, this.#sendsTo))
    do {
      const left = SEGMENT_BYTES - (from % SEGMENT_BYTES)
      const size = Math.min(FRAME_BYTES_MAX, left, end - from)
      const head = Buffer.alloc(12)
      putInt64(head, 0, from)
      putInt32(head, 8, size)
      slave.write([head, Buffer.from(bytes.subarray(from, from + size))])
      from += size
    } while (from < end)
    this.#slaves.set(slave, from)
  }
}

/** Moves a delayed, timer or half message to the system queue in which it waits. */
function place(
  topic: string,
  queueId: number,
  body: Buffer,
  text: string
): Parameters<RecordedLog['add']> {
  const properties = new Map(
    text.split('\u0002').map(pair => pair.split('\u0001') as [string, string])
  )
  const [level, dueMs] = [properties.get('DELAY'), properties.get('TIMER_DELIVER_MS')]
  const isHalf = properties.has('TRAN_MSG')
  if (level === undefined && dueMs === undefined && !isHalf) return [topic, queueId, body, text]
  properties.delete('')
  properties.set('REAL_TOPIC', topic).set('REAL_QID', String(queueId))
  if (isHalf) return ['RMQ_SYS_TRANS_HALF_TOPIC', 0, body, propertiesText([...properties])]
  if (level !== undefined)
    return ['SCHEDULE_TOPIC_XXXX', Number(level) - 1, body, propertiesText([...properties])]
  properties.set('TIMER_OUT_MS', String(Math.floor((Number(dueMs) - 1) / 1000) * 1000))
  return ['rmq_sys_wheel_timer', 0, body, propertiesText([...properties])]
}

function respond(body: string | Buffer): RemotingCommand {
  return response(ResponseCode.SUCCESS, null, null, Buffer.from(body))
}

function texts(fields: object): { [name: string]: string } {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, String(value)]))
}
