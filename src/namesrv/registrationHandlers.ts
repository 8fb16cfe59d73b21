import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { LogOnce, type MemoryBudget } from '../platform/index.ts'
import {
  decodeRegisterBrokerBody,
  fieldText,
  missing,
  ORDER_TOPIC_CONFIG,
  OTHER_QUEUES,
  ProtocolError,
  type RemotingCommand,
  type RequestOf,
  ResponseCode,
  ROUTE_REPEATS,
  response,
  responseTo,
  type Steps,
  sameDataVersion,
  type UnpackingMemory
} from '../protocol/index.ts'
import { type Connection, inputLimit } from '../remoting/index.ts'
import type { NameServerContext, NameServerHandlers } from './context.ts'
import { kvBody } from './kvHandlers.ts'
import { requestRegistration } from './logClaims.ts'
import { RegistrationQueue } from './registrationQueue.ts'
import {
  LEADER_ID,
  type Member,
  NO_VERSION,
  type Registration,
  type TopicQueues
} from './routeTypes.ts'

const NAME_CHARACTERS_MAX = 255
/** Maximum number of filter servers per broker. They are obsolete. */
const FILTER_SERVERS_MAX = 64

/** Handles registrations of brokers. */
export function registrationHandlers(context: NameServerContext): NameServerHandlers {
  const { table, claims, holders, config, log } = context
  /**
   * A rejection repeats with every registration, so each is logged once until another one occurs.
   */
  const rejections = new LogOnce(REJECTIONS_MAX)
  const tableCache = new TopicTableCache(context.memory)
  const queue = new RegistrationQueue(context.clock)

  /** Logs topics that were skipped. The rest of the registration is accepted. */
  const reportSkippedTopics = (registration: Registration, overLimit: number): void => {
    const { brokerName, brokerAddr, badTopics } = registration
    if (badTopics.length === 0 && overLimit === 0) rejections.reset(brokerAddr)
    else if (
      rejections.hasChanged(`${badTopics.length} bad, ${overLimit} over the limits`, brokerAddr)
    )
      log.warn('LMQ7024: Topics of a registration ignored', {
        brokerName,
        brokerAddr,
        nameTooLong: badTopics.length,
        firstTooLong: badTopics[0]?.slice(0, NAME_CHARACTERS_MAX) ?? null,
        beyondLimits: overLimit
      })
  }

  /** Removes a leader whose follower has lost it. Another follower may still reach it. */
  const removeRelayed = ({ brokerName, brokerAddr }: Member): void => {
    table.unregister(brokerName, brokerAddr)
    log.info('Broker unregistered', { brokerName, brokerAddr, reason: 'its follower has lost it' })
  }

  function* register(
    request: RequestOf<'REGISTER_BROKER'>,
    connection: Connection,
    memory: UnpackingMemory
  ): Steps<RemotingCommand> {
    const { header } = request
    if (header.tableId !== undefined && header.tableId !== tableCache.idOf(header))
      return response(ResponseCode.QUERY_NOT_FOUND, 'send the whole table')
    if (header.tableId === undefined && !crcMatches(request))
      return response(ResponseCode.SYSTEM_ERROR, 'crc32 not match')
    const registration = yield* readRegistration(request, tableCache, memory)
    // The end of a connection removes its brokers. If it came first, nothing would remove this one.
    if (connection.closed) return response(ResponseCode.SYSTEM_ERROR, 'the connection has ended')
    const { brokerName, brokerAddr, brokerId, clusterName, version } = registration
    const leader = table.groups.get(brokerName)?.members.get(LEADER_ID)
    const conflict = holders.conflict(registration, leader)
    if (conflict?.isRejected === true) {
      const reason = `it is empty, and the name belongs to ${conflict.address}`
      tableCache.remove(brokerAddr)
      if (rejections.hasChanged(reason, brokerAddr))
        log.warn('LMQ7025: Broker registration rejected', {
          brokerName,
          brokerAddr,
          note: reason
        })
      return responseTo(request, { nameHeldBy: conflict.address })
    }
    const { isRelayed } = registration
    const replaced = isRelayed && leader?.brokerAddr === brokerAddr ? leader.connection : null
    const result = table.register(registration, connection, context.nowMs())
    // A leader that was only late takes its registration back.
    if (replaced !== connection && result.outcome !== 'refused')
      requestRegistration({ connection: replaced })
    const isRelayedByCaller = leader?.connection === connection && leader.brokerAddr !== brokerAddr
    if (request.header.leaderless === true && isRelayedByCaller) removeRelayed(leader)
    const otherLog = isRelayed ? null : claims.register(registration, connection, context.nowMs())
    let nameTakenFrom: string | undefined
    const fields = {
      clusterName,
      brokerName,
      brokerId,
      brokerAddr,
      term: version.stateVersion,
      note: result.note
    }
    if (result.outcome === 'refused') {
      tableCache.remove(brokerAddr)
      if (rejections.hasChanged(result.note, brokerAddr))
        log.warn('LMQ7026: Broker registration rejected', fields)
    } else {
      if (result.outcome === 'new') log.info('Broker registered', fields)
      if (result.outcome === 'changed') log.info('Broker registration changed', fields)
      reportSkippedTopics(registration, result.overLimit)
      holders.accepted(registration)
      if (brokerId === LEADER_ID) context.warmUp.leaderRegistered(request.header)
      if (conflict !== null && brokerId === LEADER_ID) {
        const before = conflict.address
        nameTakenFrom = before
        log.warn('LMQ7027: An empty broker took over a broker name', {
          brokerName,
          brokerAddr,
          before
        })
      }
    }
    const { haServerAddr } = result
    // A leader that gets no address takes itself for listed, and its probes say so.
    const masterAddr = result.masterAddr ?? (result.outcome === 'refused' ? otherLog : null)
    // Our brokers use the list only to mark their topics.
    const isNeeded = (topic: string): boolean =>
      header.topicChanges === undefined || registration.topics?.get(topic)?.order === false
    const body = config.values.returnOrderTopicConfigToBroker
      ? kvBody(context, ORDER_TOPIC_CONFIG, isNeeded)
      : null
    const topicChanges = table.topicChangesOf(brokerName, context.nowMs())
    // RocketMQ's brokers get RocketMQ's fields only.
    const tableId = header.topicChanges === undefined ? undefined : tableCache.idOf(header)
    const sent = responseTo(
      request,
      {
        otherLog,
        nameTakenFrom,
        haServerAddr,
        masterAddr,
        topicChanges,
        tableId
      },
      body
    )
    // This response has a header even if it has no fields.
    return { ...sent, extFields: sent.extFields ?? {} }
  }

  /** Counts the unpacked body as input, so that other large requests wait until it is decoded. */
  function registerWithinBudget(
    request: RequestOf<'REGISTER_BROKER'>,
    connection: Connection
  ): RemotingCommand | Promise<RemotingCommand> {
    let result: RemotingCommand | Promise<RemotingCommand> | undefined
    const memory: UnpackingMemory = {
      bytesMax: inputLimit(context.memory.shares.input.limitBytes),
      retain(bytes) {
        // The first step may call this, before `result` is assigned.
        const handling = Promise.resolve().then(() => result)
        context.server.retainInput(connection, bytes, handling)
      }
    }
    const brokerAddr = fieldText(request, 'brokerAddr') ?? ''
    result = queue.run(brokerAddr, register(request, connection, memory))
    return result
  }

  function unregister(request: RequestOf<'UNREGISTER_BROKER'>): RemotingCommand {
    const { brokerName, brokerAddr } = request.header
    tableCache.remove(brokerAddr)
    claims.unregister(brokerName, brokerAddr)
    if (table.unregister(brokerName, brokerAddr)) {
      log.info('Broker unregistered', { brokerName, brokerAddr })
    }
    return response(ResponseCode.SUCCESS)
  }

  return {
    REGISTER_BROKER: registerWithinBudget,

    UNREGISTER_BROKER: request => queue.after(request.header.brokerAddr, () => unregister(request)),

    QUERY_DATA_VERSION(request) {
      const { brokerName, brokerAddr } = request.header
      const requested = request.body === null ? NO_VERSION : request.decodeBody()
      const known = table.touch(brokerName, brokerAddr, context.nowMs())
      const changed = known === null || !sameDataVersion(known, requested)
      return responseTo(request, { changed }, known)
    },

    BROKER_HEARTBEAT(request) {
      const { brokerName, brokerAddr } = request.header
      table.touch(brokerName, brokerAddr, context.nowMs())
      return response(ResponseCode.SUCCESS)
    }
  }
}

const REJECTIONS_MAX = 1_000

/**
 * Checks the CRC of the body as sent; 0 or a missing one matches. Ignores the top bit, because the
 * sender's Java int is made positive.
 */
function crcMatches({ header, body }: RequestOf<'REGISTER_BROKER'>): boolean {
  const { bodyCrc32: expected = 0 } = header
  return expected === 0 || (crc32(body ?? '') & 0x7fff_ffff) === expected
}

function* readRegistration(
  request: RequestOf<'REGISTER_BROKER'>,
  tableCache: TopicTableCache,
  memory: UnpackingMemory
): Steps<Registration> {
  const { header } = request
  const name = (field: keyof typeof header, min = 1): string => {
    const value = fieldText(request, field) ?? missing(header, field)
    if (value.length < min || value.length > NAME_CHARACTERS_MAX) {
      throw new ProtocolError(
        'LMQ_BAD_HEADER',
        `${field} has ${value.length} characters: use ${min} to ${NAME_CHARACTERS_MAX}`
      )
    }
    return value
  }
  const { brokerId } = header
  if (brokerId < 0 || !Number.isSafeInteger(brokerId)) {
    throw new ProtocolError('LMQ_BAD_HEADER', `brokerId is ${brokerId}: use 0 or above`)
  }
  const optionalName = (field: keyof typeof header): string | null =>
    header[field] === undefined ? null : name(field, 0)
  const { heartbeatTimeoutMillis: timeoutMs = null, empty = null } = header
  return {
    logId: optionalName('logId') ?? undefined,
    empty: empty === 'new' || empty === 'replica' ? empty : undefined,
    clusterName: name('clusterName'),
    brokerName: name('brokerName'),
    brokerAddr: name('brokerAddr'),
    brokerId,
    haServerAddr: optionalName('haServerAddr') ?? '',
    internalAddr: optionalName('internalAddr') ?? undefined,
    leaderAddress: optionalName('leaderAddress'),
    isRelayed: header.relayed === true,
    forwards: header.topicChanges !== undefined && header.slave !== true,
    quorum: header.quorum,
    topicChanges: header.topicChanges,
    zoneName: optionalName('__ZONE_NAME'),
    enableActingMaster: header.enableActingMaster ?? null,
    heartbeatTimeoutMs: timeoutMs !== null && timeoutMs > 0 ? timeoutMs : null,
    ...(yield* tableCache.read(request, memory))
  }
}

type Tables = Pick<Registration, 'version' | 'topics' | 'badTopics' | 'filterServers'>

/** Approximate memory of a topic in a parsed registration. */
const PARSED_TOPIC_BYTES = 160
/** Memory that a name server needs for each topic of a registration while it reads that, bytes. */
const DECODING_TOPIC_BYTES = 2_048
/** Smaller bodies are parsed each time. */
const CACHE_BODY_BYTES_MIN = 4_096

/**
 * The latest table of each broker, as parsed. Brokers repeat it, or its id, every 30 s, and
 * parsing ten thousand topics takes a tenth of a second.
 */
class TopicTableCache {
  readonly #byAddress = new Map<string, { id: string; tables: Tables; bytes: number }>()
  readonly #bytesMax: number
  readonly #topicsMax: number
  #bytes = 0

  constructor({ shares: { caches: share }, totalBytes }: MemoryBudget) {
    this.#topicsMax = Math.floor(totalBytes / DECODING_TOPIC_BYTES)
    this.#bytesMax = share.limitBytes
    share.track(() => this.#bytes)
  }

  idOf({ brokerAddr, brokerName }: { brokerAddr: string; brokerName: string }): string | undefined {
    return this.#byAddress.get(`${brokerAddr} ${brokerName}`)?.id
  }

  /** Returns the table of the body, or the cached one if the request has its id. */
  *read(request: RequestOf<'REGISTER_BROKER'>, memory: UnpackingMemory): Steps<Tables> {
    const { body, version, header } = request
    const key = `${header.brokerAddr} ${header.brokerName}`
    const last = this.#byAddress.get(key)
    if (last !== undefined && last.id === header.tableId) return last.tables
    if (body === null || body.length < CACHE_BODY_BYTES_MIN) {
      this.#remove(key)
      return yield* readTables(request, this.#topicsMax, memory)
    }
    const id = createHash('sha256').update(`${version} `).update(body).digest('base64')
    if (last?.id === id) return last.tables
    const tables = yield* readTables(request, this.#topicsMax, memory)
    this.#remove(key)
    // The parsed names may retain the text of the body.
    const bytes = body.length + (tables.topics?.size ?? 0) * PARSED_TOPIC_BYTES
    if (this.#bytes + bytes > this.#bytesMax) return tables
    this.#byAddress.set(key, { id, tables, bytes })
    this.#bytes += bytes
    return tables
  }

  remove(brokerAddr: string): void {
    for (const key of this.#byAddress.keys())
      if (key.startsWith(`${brokerAddr} `)) this.#remove(key)
  }

  #remove(key: string): void {
    this.#bytes -= this.#byAddress.get(key)?.bytes ?? 0
    this.#byAddress.delete(key)
  }
}

const ZLIB_FIRST_BYTE = 0x78
/** Topics that one step converts. */
const STEP_TOPICS = 20_000

/**
 * 5.3 brokers send `compressed` = false even if they compressed the body, but a zlib stream and
 * JSON begin differently.
 */
function* readTables(
  { header, body, version }: RequestOf<'REGISTER_BROKER'>,
  topicsMax: number,
  memory: UnpackingMemory
): Steps<Tables> {
  if (body === null) return { version: NO_VERSION, topics: null, badTopics: [], filterServers: [] }
  const { brokerName } = header
  const compressed = header.compressed === true || body[0] === ZLIB_FIRST_BYTE
  const decoded = yield* decodeRegisterBrokerBody(body, version, compressed, topicsMax, memory)
  const { dataVersion, topicConfigTable, topicQueueMappingInfoMap } =
    decoded.topicConfigSerializeWrapper
  const topics = new Map<string, TopicQueues>()
  const badTopics: string[] = []
  for (const [topic, config] of topicConfigTable) {
    if ((topics.size + badTopics.length + 1) % STEP_TOPICS === 0) yield
    if (topic.length > NAME_CHARACTERS_MAX) {
      badTopics.push(topic)
      continue
    }
    const { perm, readQueueNums, topicSysFlag, writeQueueNums, order, attributes } = config
    const [others, repeats] = [attributes.get(OTHER_QUEUES), attributes.get(ROUTE_REPEATS)]
    const queues = {
      brokerName,
      perm,
      readQueueNums,
      topicSysFlag,
      writeQueueNums,
      order,
      others,
      repeats
    }
    const mapping = topicQueueMappingInfoMap?.get(topic)
    topics.set(topic, mapping === undefined ? queues : { ...queues, mapping })
  }
  const filterServers = decoded.filterServerList
  if (filterServers.length > FILTER_SERVERS_MAX)
    throw new ProtocolError('LMQ_BAD_BODY', `more than ${FILTER_SERVERS_MAX} filter servers`)
  for (const { length } of filterServers)
    if (length > NAME_CHARACTERS_MAX)
      throw new ProtocolError(
        'LMQ_BAD_BODY',
        `a filter server's name has ${length} characters, limit ${NAME_CHARACTERS_MAX}`
      )
  return { version: dataVersion, topics, badTopics, filterServers }
}
