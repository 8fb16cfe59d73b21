import { crc32 } from 'node:zlib'
import {
  type DataVersion,
  encodePackedRegisterBrokerBody,
  encodeRegistration,
  type FieldsOf,
  type GroupRecord,
  isReadOnly,
  mappingInfoOf,
  NO_REPEATS,
  OTHER_QUEUES,
  OWN_VERSION,
  REGISTER_FRAME_BYTES_MAX,
  RegisterBrokerBody,
  type RemotingCommand,
  RequestCode,
  ROUTE_REPEATS,
  registrationText,
  requestOf,
  signed,
  TopicConfig,
  TopicConfigSerializeWrapper,
  TopicPerm,
  type TopicQueueMappingInfo,
  TopicRouteData,
  Version
} from '../../../protocol/index.ts'
import { TOPIC_NAME_BYTES_MAX, type TopicSettings } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { KnownLeader } from './leaderRelay.ts'
import { isJoining, otherGroups, STORED_GROUPS } from './storedGroups.ts'

const LEADER_ID = 0
/**
 * Name servers drop a silent follower that serves reads after this time instead of two minutes, ms.
 * RocketMQ's consumers pull from it for as long as their route lists it.
 */
const READ_FOLLOWER_TIMEOUT_MS = 15_000

/** An encoded topic table. */
interface Table {
  /** Versions of the topics and of the permission that it was built from. */
  readonly key: string
  readonly body: Buffer
  readonly compressed: boolean
  readonly topics: number
}

/** A REGISTER_BROKER request with the whole table. */
export interface TableRequest {
  readonly command: RemotingCommand
  readonly brokerId: number
  readonly term: number
  readonly topics: number
}

/** A table that a name server has cached, so that its id can replace it. */
export interface CachedTable {
  readonly body: Buffer | null
  readonly id: string
}

export interface RequestsHost
  extends Pick<
    CoreContext,
    'platform' | 'config' | 'store' | 'term' | 'address' | 'internalAddress'
  > {
  readonly member: { brokerId(): number }
}

/** Builds the requests that register this broker and its topics with a name server. */
export class RegistrationRequests {
  readonly #host: RequestsHost
  readonly #startedMs: number
  /** The advertised address; see `Registration.addressChanged`. */
  address: string
  readonly #texts = new WeakMap<
    TopicSettings,
    { perm: number; others: string | undefined; text: string }
  >()
  /** See `Registration.advertiseLeaderAddress`. */
  advertisesLeaderAddress: boolean = true
  /** Returns whether this log must still yield to a live group of its name. */
  isProvisional: () => boolean = () => false
  /** Returns `OTHER_QUEUES`; undefined unless the topic is ordered, and in other groups too. */
  otherQueuesOf: (topic: TopicSettings) => string | undefined = () => undefined
  /** See `Registration.cede`. */
  cedes: boolean = false
  /** Counts the changes of `OTHER_QUEUES`, which the version of the topics does not show. */
  placementChanges = 0
  /** Addresses of name servers of 4.x, which reject a packed table that has attributes. */
  readonly oldNameServers = new Set<string>()
  #lastTable: Table | null = null
  #increments = 0

  constructor(host: RequestsHost) {
    this.#host = host
    this.address = host.address
    this.#startedMs = host.platform.clock.monotonicMs()
  }

  /** The term in which this broker leads; null if it follows. */
  get leaderTerm(): number | null {
    return this.#host.member.brokerId() === LEADER_ID ? this.#host.store.raft.status().term : null
  }

  /** Whether this follower announces a short heartbeat timeout, and must register more often. */
  get isReadFollower(): boolean {
    return this.#host.config.values.slaveReadEnable && this.#host.member.brokerId() !== LEADER_ID
  }

  /** Size of the last table, bytes. */
  get tableBytes(): number {
    return this.#lastTable?.body.length ?? 0
  }

  /** Returns a registration with all topics. A follower's has none, as name servers ignore them. */
  table(peers: readonly string[] = [], cached: CachedTable | null = null): TableRequest {
    const brokerId = this.#host.member.brokerId()
    const { term, members } = this.#host.store.raft.status()
    if (brokerId !== LEADER_ID) {
      const body = encodeRegistration({ counter: 0, timestamp: 0, stateVersion: term }, [])
      const quorum = Math.floor(members.filter(({ role }) => role === 'voter').length / 2) + 1
      const fields = {
        quorum,
        ...(this.knownLeader === null && { leaderless: true }),
        ...(this.isReadFollower && { heartbeatTimeoutMillis: READ_FOLLOWER_TIMEOUT_MS })
      }
      return { command: this.#register(brokerId, body, false, fields), brokerId, term, topics: 0 }
    }
    // A restored log is many terms ahead, and must not displace the leader of a live group.
    const claimed = this.isProvisional() ? 1 : term
    const { body, compressed, topics } = this.#table(this.cedes ? 0 : claimed)
    const fields = {
      peers: [this.#host.config.settings.brokerName, ...peers].join(';'),
      ...(cached?.body === body ? { tableId: cached.id } : {})
    }
    return { command: this.#register(brokerId, body, compressed, fields), brokerId, term, topics }
  }

  /** The leader for which this broker can speak; null unless it is a voter that follows one. */
  get knownLeader(): KnownLeader | null {
    const { term, role, membership, leaderId, members } = this.#host.store.raft.status()
    const leader = members.find(({ id }) => id === leaderId)
    if (role !== 'follower' || membership !== 'voter' || this.isProvisional()) return null
    if (leader?.connected !== true || leader.brokerAddress === '') return null
    return {
      term,
      brokerAddr: leader.brokerAddress,
      haServerAddr: leader.raftAddress,
      topicChanges: this.#topicChanges,
      members: members.map(({ brokerAddress }) => brokerAddress)
    }
  }

  /** Returns the leader's registration, with the topics as this follower has them. */
  relayed({ term, brokerAddr, haServerAddr }: KnownLeader): RemotingCommand {
    const { body, compressed } = this.#table(term)
    const peers = otherGroups(this.#host).join(';')
    const fields = { brokerAddr, haServerAddr, relayed: true, peers } as const
    return this.#register(LEADER_ID, body, compressed, fields)
  }

  /**
   * Returns whether `topics` cannot register these: only a table has the mappings of static topics.
   */
  needTable(names: Iterable<string>): boolean {
    const { topics } = this.#host.store.tables
    for (const name of names) if (topics.get(name)?.mapping !== undefined) return true
    return false
  }

  /**
   * Returns the requests that register some topics and leave the others of this broker as they are.
   * `version` is that of the name server.
   *
   * From 5.0 on REGISTER_TOPIC_IN_NAMESRV does so. An incremental REGISTER_BROKER would delete the
   * other topics there if `deleteTopicWithBrokerRegistration` is set. 4.9 has neither that request
   * nor that setting.
   */
  topics(names: readonly string[], version: number): RemotingCommand[] {
    const topics = names
      .map(name => this.#host.store.tables.topics.get(name))
      .filter(topic => topic !== undefined)
      .filter(fitsRoute)
    if (topics.length === 0 || isJoining(this.#host.store)) return []
    if (version >= Version.V5_0_0) return topics.map(topic => this.#registerTopic(topic))
    this.#increments += 1
    // 4.9 ignores a table with the version of the last one. No table has a negative counter, so
    // neither the next increment nor the next whole table is ignored.
    const dataVersion = { counter: -this.#increments, timestamp: 0, stateVersion: 0 }
    const texts = topics.map(topic => this.#textOf(topic))
    return [this.#register(LEADER_ID, encodeRegistration(dataVersion, texts), false)]
  }

  unregister(): RemotingCommand {
    const fields = this.#identity(this.#host.member.brokerId())
    return this.#signed(requestOf(RequestCode.UNREGISTER_BROKER, fields))
  }

  #identity(brokerId: number): FieldsOf<typeof RequestCode.UNREGISTER_BROKER> {
    const { brokerName, clusterName } = this.#host.config.settings
    return { brokerName, brokerAddr: this.address, clusterName, brokerId }
  }

  #register(
    brokerId: number,
    body: Buffer,
    compressed: boolean,
    fields?: Partial<FieldsOf<typeof RequestCode.REGISTER_BROKER>>
  ): RemotingCommand {
    const { config, internalAddress, platform } = this.#host
    const { peers, selfId, leaderAddress, part } = config.settings
    const self = peers.find(({ id }) => id === selfId)!
    const header = {
      ...this.#identity(brokerId),
      // RocketMQ's name servers do not read these fields.
      ...this.#logFields(),
      ...(leaderAddress === null || !this.advertisesLeaderAddress ? {} : { leaderAddress }),
      ...(internalAddress !== this.address && { internalAddr: internalAddress }),
      ...(part === 'slave' ? { slave: true } : {}),
      haServerAddr: `${self.host}:${self.port}`,
      compressed,
      bodyCrc32: crc32(body) & 0x7fffffff,
      topicChanges: this.#topicChanges,
      uptimeMs: Math.floor(platform.clock.monotonicMs() - this.#startedMs),
      ...fields
    }
    // A name server that ignores `tableId` rejects the checksum of the missing body.
    const sent = fields?.tableId === undefined ? body : Buffer.alloc(0)
    return this.#signed(requestOf(RequestCode.REGISTER_BROKER, header, sent))
  }

  /** Lets name servers distinguish an empty broker from the one whose name it uses. */
  #logFields(): { logId?: string; empty?: string } {
    const { logId } = this.#host.store.raft.status()
    if (logId === '') return {}
    const { values, settings } = this.#host.config
    if (this.#host.store.runtime().queueCount > 0 || settings.part === 'slave') return { logId }
    const isReplica = values.enableControllerMode && settings.part === 'master'
    return { logId, empty: isReplica ? 'replica' : 'new' }
  }

  #registerTopic(topic: TopicSettings): RemotingCommand {
    const { topicName, readQueueNums, writeQueueNums, topicSysFlag } = topic
    const { brokerName } = this.#host.config.settings
    const perm = this.permOf(topic)
    const queues = { brokerName, perm, readQueueNums, writeQueueNums, topicSysFlag }
    const body = TopicRouteData.encode(TopicRouteData.of({ queueDatas: [queues] }))
    const topicChanges = this.#topicChanges
    const otherQueues = this.otherQueuesOf(topic)
    const fields = { topic: topicName, topicChanges, otherQueues, repeats: repeatsOf(topic) }
    return this.#signed(requestOf(RequestCode.REGISTER_TOPIC_IN_NAMESRV, fields, body))
  }

  /** Returns a copy that is signed with `previous` of the brokers' account; null if it has none. */
  withPreviousPassword(request: RemotingCommand): RemotingCommand | null {
    const { innerCredentials, initialUsers } = this.#host.config.settings
    const secretKey = initialUsers.at(-1)?.previousPassword
    if (innerCredentials === null || secretKey === undefined) return null
    return signed({ ...request }, { ...innerCredentials, secretKey })
  }

  #signed(request: RemotingCommand): RemotingCommand {
    return signed(request, this.#host.config.settings.innerCredentials)
  }

  /** Returns the table of all topics. It is cached, because it can be megabytes in size. */
  #table(term: number): Table {
    const { topics, topicsVersion } = this.#host.store.tables
    const { version } = this.#host.config
    const dataVersion = {
      // A changed permission changes the table that is sent, not the one in the log.
      counter: this.#topicChanges + version.counter + this.placementChanges,
      timestamp: Math.max(topicsVersion.timestamp, version.counter > 0 ? version.timestampMs : 0),
      stateVersion: term
    }
    const key = `${Object.values(dataVersion).join(' ')} ${this.#permission} ${this.oldNameServers.size}`
    if (this.#lastTable?.key === key) return this.#lastTable
    // No client is routed to a group that lacks the users and quotas of its cluster.
    const named = isJoining(this.#host.store) ? [] : [...topics.values()].filter(fitsRoute)
    const mappings = this.#mappings(named)
    const plain = encodeRegistration(
      dataVersion,
      named.map(topic => this.#textOf(topic)),
      mappings
    )
    // The packed form lacks topicSysFlag and order, which routes can do without.
    const compressed = plain.length > REGISTER_FRAME_BYTES_MAX
    const body = compressed ? this.#pack(dataVersion, named, mappings) : plain
    this.#lastTable = { key, body, compressed, topics: named.length }
    return this.#lastTable
  }

  /** Returns the logical queues that this group leads, as routes name them. */
  #mappings(topics: readonly TopicSettings[]): Map<string, TopicQueueMappingInfo> {
    const { brokerName } = this.#host.config.settings
    const mappings = new Map<string, TopicQueueMappingInfo>()
    for (const { topicName, mapping } of topics)
      if (mapping !== undefined)
        mappings.set(topicName, mappingInfoOf(topicName, brokerName, mapping))
    return mappings
  }

  #pack(
    dataVersion: DataVersion,
    topics: readonly TopicSettings[],
    topicQueueMappingInfoMap: Map<string, TopicQueueMappingInfo>
  ): Buffer {
    const topicConfigTable = new Map(
      topics.map(topic => [
        topic.topicName,
        {
          ...topic,
          attributes: new Map(
            this.oldNameServers.size > 0 ? [] : routeAttributes(topic, this.otherQueuesOf(topic))
          ),
          perm: this.permOf(topic)
        }
      ])
    )
    const wrapper = TopicConfigSerializeWrapper.of({
      dataVersion,
      topicConfigTable,
      topicQueueMappingInfoMap
    })
    const body = RegisterBrokerBody.of({ topicConfigSerializeWrapper: wrapper })
    return encodePackedRegisterBrokerBody(body, OWN_VERSION)
  }

  /** Grows with each change of a topic, and of the group's record, which can mask them all. */
  get #topicChanges(): number {
    if (isJoining(this.#host.store)) return 0
    return this.#host.store.tables.topicsVersion.counter + (this.#record?.version ?? 0)
  }

  get #record(): GroupRecord | undefined {
    return STORED_GROUPS.get(this.#host.store.tables, this.#host.config.settings.brokerName)
  }

  /** Returns `brokerPermission`. Topics of a slave that acts as master can be read only. */
  get #permission(): number {
    const { permission } = this.#host.config.settings
    const isActing = this.#host.member.brokerId() === LEADER_ID && !this.#host.term.isActive
    return isActing ? permission & TopicPerm.read : permission
  }

  /** Returns a topic's permissions, masked by `brokerPermission` and by `wipeWritePerm`. */
  permOf({ perm }: TopicSettings): number {
    const permission = this.#permission
    const isFull = (permission & TopicPerm.read) !== 0 && (permission & TopicPerm.write) !== 0
    const allowed = isFull ? perm : perm & permission
    return isReadOnly(this.#record?.state) ? allowed & ~TopicPerm.write : allowed
  }

  /** Returns a topic as JSON. Changed settings are a new object, so each is encoded once. */
  #textOf(topic: TopicSettings): string {
    const perm = this.permOf(topic)
    const known = this.#texts.get(topic)
    const others = this.otherQueuesOf(topic)
    if (known?.perm === perm && known.others === others) return known.text
    const attributes = new Map([
      ...Object.entries(topic.attributes ?? {}),
      ...routeAttributes(topic, others)
    ])
    const text = registrationText(TopicConfig.of({ ...topic, attributes, perm }))
    this.#texts.set(topic, { perm, others, text })
    return text
  }
}

/** Returns the attributes that our name servers read. */
function routeAttributes(topic: TopicSettings, others: string | undefined): [string, string][] {
  const attributes: [string, string][] = others === undefined ? [] : [[OTHER_QUEUES, others]]
  const repeats = repeatsOf(topic)
  if (repeats !== undefined) attributes.push([ROUTE_REPEATS, repeats])
  return attributes
}

function repeatsOf({ successor, perm, repeats }: TopicSettings): string | undefined {
  return successor !== undefined && (perm & TopicPerm.write) === 0 ? NO_REPEATS : repeats
}

/**
 * Returns whether the topic name fits in a route. Old logs contain retry topics of groups with up
 * to 255 characters, whose names are too long for a name server and for a message.
 */
function fitsRoute({ topicName }: TopicSettings): boolean {
  return topicName.length <= TOPIC_NAME_BYTES_MAX
}
