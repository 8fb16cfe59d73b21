/** Reads what a cluster has now. Each table is requested once, and only if it is needed. */
import {
  type Admin,
  type AuthUser,
  absenceText,
  isRejection,
  leaderAddress
} from '../../client/index.ts'
import { forEachConcurrently } from '../../platform/index.ts'
import {
  type AclInfo,
  compareText,
  isReadOnly,
  namesIn,
  type QuotaList,
  RequestCode,
  ResponseCode,
  type SubscriptionGroupConfig,
  type TopicConfig,
  type TopicQueueMappingDetail
} from '../../protocol/index.ts'
import { CommandError, nullOn } from '../cli/errors.ts'

const ifUnsupported = nullOn(ResponseCode.REQUEST_CODE_NOT_SUPPORTED)

/** How a consumer group reads a topic. */
export interface ConsumeMode {
  readonly mode: 'PULL' | 'POP'
  readonly shareQueues: number
}

/** Either a topic or a consumer group. */
export type NamespaceResource = { topic?: string; consumerGroup?: string }

interface TopicTable {
  readonly configs: ReadonlyMap<string, TopicConfig>
  /** The logical queues of the static topics. */
  readonly mappings: ReadonlyMap<string, TopicQueueMappingDetail>
  /** The names of the brokers' own topics. */
  readonly system: ReadonlySet<string>
}

interface ConsumerGroupTable {
  readonly configs: ReadonlyMap<string, SubscriptionGroupConfig>
  /** The topics that each group may not read. */
  readonly forbidden: ReadonlyMap<string, ReadonlyMap<string, number>>
}

function once<T>(load: () => Promise<T>): () => Promise<T> {
  let result: Promise<T> | undefined
  return () => {
    result ??= load()
    return result
  }
}

/** The state of one broker group, as its leader reports it. */
export class GroupState {
  readonly name: string
  /** The leader. It is updated if a change finds another one. */
  address: string
  /** Whether the group is being drained, so that it gets no new topics. */
  readonly isLeaving: boolean
  /** The names to read one by one if the account may not list all; null if all are needed. */
  sufficientNames: { topics: readonly string[]; consumerGroups: readonly string[] } | null = null
  readonly #admin: Admin

  constructor(admin: Admin, name: string, address: string, isLeaving = false) {
    this.#admin = admin
    this.name = name
    this.address = address
    this.isLeaving = isLeaving
  }

  readonly topics = once(async (): Promise<TopicTable> => {
    const { caller } = this.#admin
    const all = await this.#listed(caller.query(this.address, RequestCode.GET_ALL_TOPIC_CONFIG))
    if (all === null) return await this.#namedTopics()
    const own = await caller.query(this.address, RequestCode.GET_SYSTEM_TOPIC_LIST_FROM_BROKER)
    return {
      configs: all.topicConfigTable,
      mappings: all.topicQueueMappingDetailMap ?? new Map(),
      system: new Set(own.topicList)
    }
  })

  readonly consumerGroups = once(async (): Promise<ConsumerGroupTable> => {
    const { caller, topics } = this.#admin
    const code = RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG
    const all = await this.#listed(caller.query(this.address, code))
    if (all !== null)
      return { configs: all.subscriptionGroupTable, forbidden: all.forbiddenTable ?? new Map() }
    const configs = new Map<string, SubscriptionGroupConfig>()
    await forEachConcurrently(this.sufficientNames!.consumerGroups, async name => {
      const config = await topics.findGroup(this.address, name)
      if (config !== null) configs.set(name, config)
    })
    return { configs, forbidden: new Map() }
  })

  /** Modes by consumer group and topic. */
  readonly modes = once(async (): Promise<ReadonlyMap<string, Map<string, ConsumeMode>>> => {
    const code = RequestCode.GET_ALL_MESSAGE_REQUEST_MODE
    const all = await this.#admin.caller.query(this.address, code).catch(ifUnsupported)
    const modes = new Map<string, Map<string, ConsumeMode>>()
    for (const [topic, groups] of all?.messageRequestModeMap ?? [])
      for (const [group, { mode, popShareQueueNum: shareQueues }] of groups)
        modes.set(group, (modes.get(group) ?? new Map()).set(topic, { mode, shareQueues }))
    return modes
  })

  readonly users = once(() => this.#users(false))
  /** Only a super user gets the passwords, and the audit trail records the request. */
  readonly usersWithPasswords = once(() => this.#users(true))

  /** Policies by the name of their user. */
  readonly acls = once(async (): Promise<ReadonlyMap<string, AclInfo>> => {
    const acls = (await this.#admin.auth.acls(this.address).catch(ifUnsupported)) ?? []
    return new Map(acls.map(acl => [(acl.subject ?? '').replace(/^user:/i, ''), acl]))
  })

  /** Null for RocketMQ, which has no quotas. */
  readonly quotas = once(
    (): Promise<QuotaList | null> => this.#admin.quotas.list(this.address).catch(ifUnsupported)
  )

  /** The leader's settings; empty if the account may not read them. */
  readonly config = once(
    async (): Promise<ReadonlyMap<string, string>> =>
      (await this.#admin.brokers.config(this.address).catch(nullOn(ResponseCode.NO_PERMISSION))) ??
      new Map()
  )

  async namespaces(resource: NamespaceResource): Promise<string[]> {
    const response = await this.#admin.caller
      .request(this.address, RequestCode.GET_NAMESPACES, resource)
      .catch(nullOn(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ResponseCode.INVALID_PARAMETER))
    return namesIn(response?.header.namespaces, ',').sort(compareText)
  }

  /** Counts the stored messages of a topic, in the queues from `firstQueueId` on. */
  async messages(topic: string, firstQueueId = 0): Promise<number> {
    try {
      const { offsetTable } = await this.#admin.topics.stats(this.address, topic)
      return offsetTable
        .filter(([{ queueId }]) => queueId >= firstQueueId)
        .reduce((sum, [, { minOffset, maxOffset }]) => sum + Math.max(0, maxOffset - minOffset), 0)
    } catch (error) {
      if (isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) return 0
      throw error
    }
  }

  /** Resolves to null if the account may not list the table, and single names suffice. */
  #listed<T>(table: Promise<T>): Promise<T | null> {
    return this.sufficientNames === null ? table : table.catch(nullOn(ResponseCode.NO_PERMISSION))
  }

  async #namedTopics(): Promise<TopicTable> {
    const configs = new Map<string, TopicConfig>()
    const mappings = new Map<string, TopicQueueMappingDetail>()
    await forEachConcurrently(this.sufficientNames!.topics, async name => {
      const found = await this.#admin.topics
        .config(this.address, name)
        .catch(nullOn(ResponseCode.TOPIC_NOT_EXIST))
      if (found === null) return
      const { mappingDetail, ...config } = found
      configs.set(name, config)
      if (mappingDetail !== undefined) mappings.set(name, mappingDetail)
    })
    return { configs, mappings, system: new Set() }
  }

  async #users(withPasswords: boolean): Promise<ReadonlyMap<string, AuthUser>> {
    const users = await this.#admin.auth.users(this.address, '', withPasswords).catch(ifUnsupported)
    return new Map(users?.map(user => [user.username, user]))
  }
}

/** The broker groups to which a file applies. */
export interface ClusterState {
  readonly admin: Admin
  /** Null if the file applies to single broker groups only. */
  readonly cluster: string | null
  readonly groups: readonly GroupState[]
}

/**
 * Finds the leaders of a cluster, or the one broker group at `brokerAddr`. Without either, the name
 * servers must know exactly one cluster.
 * @throws CommandError if a group has no leader, because a plan or an export would be incomplete.
 */
export async function clusterState(
  admin: Admin,
  {
    clusterName = null,
    brokerAddr = null
  }: { clusterName?: string | null; brokerAddr?: string | null }
): Promise<ClusterState> {
  if (brokerAddr !== null) {
    const name = (await new GroupState(admin, '', brokerAddr).config()).get('brokerName')
    return { admin, cluster: null, groups: [new GroupState(admin, name ?? brokerAddr, brokerAddr)] }
  }
  const { clusters, records } = await admin.nameServers.membership()
  const names = [...clusters.keys()]
  if (names.length === 0) throw new CommandError('no broker is registered with the name servers')
  if (clusterName === null && names.length > 1)
    throw new CommandError(`choose a cluster with -c: ${names.join(', ')}`)
  const cluster = clusterName ?? names[0]!
  const groups: GroupState[] = []
  for await (const group of admin.eachGroup(cluster)) {
    const { brokerName } = group
    const address = leaderAddress(group)
    if (address === null) throw new CommandError(absenceText(group))
    groups.push(
      new GroupState(admin, brokerName, address, isReadOnly(records.get(brokerName)?.state))
    )
  }
  return { admin, cluster, groups: groups.sort((a, b) => compareText(a.name, b.name)) }
}

/** Returns the broker groups of each topic, except the brokers' own topics. */
export async function topicHosts({ groups }: ClusterState): Promise<Map<string, GroupState[]>> {
  const hosts = new Map<string, GroupState[]>()
  for (const group of groups) {
    const { configs, system } = await group.topics()
    for (const name of configs.keys())
      if (!system.has(name)) hosts.set(name, [...(hosts.get(name) ?? []), group])
  }
  return hosts
}

/** Returns the broker groups that accept the writes of a static topic, and its number of queues. */
export async function staticLayout(
  topic: string,
  hosts: readonly GroupState[]
): Promise<{ writers: GroupState[]; queues: number } | null> {
  let queues: number | null = null
  const writers: GroupState[] = []
  for (const host of hosts) {
    const mapping = (await host.topics()).mappings.get(topic)
    if (mapping === undefined) continue
    queues = Math.max(queues ?? 0, mapping.totalQueues)
    const segments = [...mapping.hostedQueues.values()]
    if (segments.some(all => all.at(-1)?.bname === mapping.bname)) writers.push(host)
  }
  return queues === null ? null : { writers, queues }
}
