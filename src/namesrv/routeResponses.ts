import {
  BrokerData,
  ClusterInfo,
  compareText,
  parseOtherQueues,
  parseRepeats,
  REPLACED_SUFFIX,
  RETRY_PREFIX,
  type TopicList,
  TopicPerm,
  TopicRouteData
} from '../protocol/index.ts'
import type { NameServerContext } from './context.ts'
import { groupRecord } from './groupRecords.ts'
import type { RouteTable } from './routeTable.ts'
import { type BrokerGroup, LEADER_ID, type TopicQueues } from './routeTypes.ts'

/** Encodes responses to route requests. */

/**
 * Time without a leader after which producers of ordinary topics leave a group, ms. Its followers
 * reject those sends by then, and Java retries no rejected asynchronous send.
 */
const ELECTION_MS = 5_000
/** Time in which running members register again when their leader has left, ms. */
const RENEWAL_MS = 250
/** Id 0 of a missing group without a known address. Connections to it fail at once. */
const NO_ADDRESS = '0.0.0.0:9'

/**
 * Returns null if no broker has the topic. Clients map keys to positions in the list of queues.
 * Java and Go omit a group without id 0 from it, and Go does not sort it. The groups are therefore
 * sorted, and a follower is id 0 during an election. An ordered topic's group without one stays in
 * `orderTopicConf`: consumers and tools query every listed address, and would fail at a dead one.
 */
export function routeOf(
  context: NameServerContext,
  topic: string,
  options: {
    leadersOnly: boolean
    /** Whether the caller ignores `orderTopicConf`, so that it needs such an address. */
    needsAddresses: boolean
    orderTopicConf: string | null
    supportActingMaster: boolean
    isReadOnly(brokerName: string): boolean
  }
): TopicRouteData | null {
  const { table } = context
  const registered = [...(table.topics.get(topic)?.values() ?? [])]
  const ordered = registered.find(({ others }) => others !== undefined)
  const missing = ordered === undefined ? [] : missingQueues(context, registered)
  const all = [...registered, ...missing].sort((a, b) => compareText(a.brokerName, b.brokerName))
  const route = TopicRouteData.of()
  const writable: string[] = []
  const replaced = all.map(({ repeats }) => parseRepeats(repeats).replaces)
  let needsList = false
  for (const queues of all) {
    const { brokerName } = queues
    const group = table.groups.get(brokerName)
    // RocketMQ's tools add up the lag of all groups in this route, whatever their permission. Other
    // routes keep a replaced group: a rollback needs the clients' heartbeats there.
    const isReplaced = queues.perm === 0 && brokerName.endsWith(REPLACED_SUFFIX)
    if (isReplaced && topic.startsWith(RETRY_PREFIX)) continue
    // A group that was made read-only while it was down registers before it learns of that.
    const perm = options.isReadOnly(brokerName) ? queues.perm & ~TopicPerm.write : queues.perm
    const isWritable = (perm & TopicPerm.write) !== 0 && !replaced.includes(brokerName)
    const places = isWritable ? parseRepeats(queues.repeats).count : 0
    for (let n = 0; n < places; n++) writable.push(`${brokerName}:${queues.writeQueueNums}`)
    const data = group
      ? brokerData(group, group.leaderAddress)
      : BrokerData.of({ brokerName, cluster: table.groups.get(ordered!.brokerName)!.clusterName })
    if (group && options.supportActingMaster) putActingMaster(group, queues, data)
    if (!data.brokerAddrs.has(LEADER_ID)) {
      let substitute = forwarderOf(context, brokerName, ordered !== undefined)
      const stays = substitute !== undefined || (ordered !== undefined && isWritable)
      if (stays && options.needsAddresses) substitute ??= deadAddressOf(context, brokerName)
      if (substitute === undefined || options.leadersOnly) needsList ||= stays
      else data.brokerAddrs = new Map([[LEADER_ID, substitute], ...data.brokerAddrs])
    }
    if (data.brokerAddrs.size === 0) continue
    route.brokerDatas.push(data)
    const writeQueueNums = replaced.includes(brokerName) ? 0 : queues.writeQueueNums
    // The members of a consumer group must divide the same queues, whatever their languages.
    route.queueDatas.push({ ...queues, perm: group ? perm : TopicPerm.write, writeQueueNums })
    for (let n = 1; n < places; n++)
      route.queueDatas.push({ ...queues, perm: TopicPerm.write, readQueueNums: 0 })
    if (queues.mapping !== undefined) {
      route.topicQueueMappingByBroker ??= new Map()
      route.topicQueueMappingByBroker.set(brokerName, queues.mapping)
    }
    for (const { brokerAddr, filterServers } of group?.members.values() ?? []) {
      if (filterServers.length > 0) route.filterServerTable.set(brokerAddr, [...filterServers])
    }
  }
  if (route.brokerDatas.length === 0) return null
  if (options.orderTopicConf !== null) route.orderTopicConf = options.orderTopicConf
  else if (needsList) route.orderTopicConf = writable.join(';')
  return route
}

/** Returns whether a group may report outdated write queues for another one that goes down. */
export function hasStaleReports(context: NameServerContext, topic: string): boolean {
  const byName = context.table.topics.get(topic)
  const registered = [...(byName?.values() ?? [])]
  const writes = ({ perm, repeats = '1' }: TopicQueues): string | null =>
    (perm & TopicPerm.write) === 0 ? null : repeats
  // The reports of a missing group are unknown.
  if (missingQueues(context, registered).some(each => writes(each) !== null)) return true
  return registered
    .flatMap(({ others }) => parseOtherQueues(others ?? ''))
    .some(report => writes(report) !== writes(byName?.get(report.brokerName) ?? report))
}

/** Returns the queues of an ordered topic at groups that are down, as the others report them. */
function missingQueues(context: NameServerContext, registered: TopicQueues[]): TopicQueues[] {
  const reported = registered.flatMap(({ others }) => parseOtherQueues(others ?? ''))
  const byName = new Map(reported.map(queues => [queues.brokerName, queues]))
  for (const { brokerName } of registered) byName.delete(brokerName)
  return [...byName.values()].filter(
    ({ brokerName }) =>
      !context.table.hasTopicsOf(brokerName) &&
      groupRecord(context, brokerName)?.state !== 'removed'
  )
}

/** Returns the follower that takes the sends of a group without a leader, if any should. */
function forwarderOf(
  { table, holders, nowMs }: NameServerContext,
  brokerName: string,
  isOrdered: boolean
): string | undefined {
  const group = table.groups.get(brokerName)
  const former = holders.addressOf(brokerName)
  // The former leader comes last, because it may be stopping, or cut off from its group.
  const followers = [...(group?.members.values() ?? [])]
    .filter(({ forwards }) => forwards)
    .sort((a, b) => +(a.brokerAddr === former) - +(b.brokerAddr === former) || b.seenMs - a.seenMs)
  if (isOrdered) return followers[0]?.brokerAddr
  const sinceMs = group?.leaderlessSinceMs ?? Number.NEGATIVE_INFINITY
  const ageMs = nowMs() - sinceMs
  // A lost machine stays registered for two minutes, and casts no vote.
  const running = followers.filter(
    ({ seenMs }) => ageMs < RENEWAL_MS || seenMs > sinceMs - RENEWAL_MS
  )
  const isElecting = ageMs < ELECTION_MS && running.length >= (running[0]?.quorum ?? 0)
  // With one group no key can move, and a producer without queues asks again at each send.
  return isElecting && table.groups.size > 1 ? running[0]?.brokerAddr : undefined
}

function deadAddressOf({ table, holders }: NameServerContext, brokerName: string): string {
  const former = holders.addressOf(brokerName)
  // Another group that has taken over the address would store this group's keys.
  return former === undefined || table.members.some(each => each.brokerAddr === former)
    ? NO_ADDRESS
    : former
}

/** Returns the `internalAddrs` of a response with these groups; undefined if there are none. */
export function internalAddrsOf(
  table: RouteTable,
  listed: Iterable<BrokerData>
): string | undefined {
  const pairs: string[] = []
  for (const { brokerName, brokerAddrs } of listed)
    for (const { brokerId, brokerAddr, internalAddr } of table.groups
      .get(brokerName)
      ?.members.values() ?? [])
      if (internalAddr !== undefined)
        pairs.push(`${brokerAddrs.get(brokerId) ?? brokerAddr} ${internalAddr}`)
  return pairs.join(';') || undefined
}

export function clusterInfo(table: RouteTable): ClusterInfo {
  const info = ClusterInfo.of()
  for (const group of table.groups.values()) {
    info.brokerAddrTable.set(group.brokerName, brokerData(group))
  }
  for (const [cluster, names] of table.clusters) info.clusterAddrTable.set(cluster, [...names])
  return info
}

export function topicsOfCluster(table: RouteTable, cluster: string): TopicList {
  const names = [...(table.clusters.get(cluster) ?? [])]
  return topicsWhere(table, byBroker => names.some(name => byBroker.has(name)))
}

/**
 * Returns the names of clusters and brokers, which are also topics, and one broker to query for the
 * rest (305).
 */
export function systemTopics(table: RouteTable): TopicList {
  const topicList = [...new Set([...table.clusters.keys(), ...table.groups.keys()])]
  const [member] = table.members
  return member === undefined ? { topicList } : { brokerAddr: member.brokerAddr, topicList }
}

/** Lists the topics that have the `TopicSysFlag` `flag`, and not the one `without`. */
export function flaggedTopics(table: RouteTable, flag: number, without = 0): TopicList {
  return topicsWhere(table, byBroker => (flagOf(byBroker) & (flag | without)) === flag)
}

function topicsWhere(
  table: RouteTable,
  matches: (byBroker: ReadonlyMap<string, TopicQueues>) => boolean
): TopicList {
  const topicList: string[] = []
  for (const [topic, byBroker] of table.topics) if (matches(byBroker)) topicList.push(topic)
  return { topicList }
}

/** RocketMQ uses the first broker's flag only. */
function flagOf(byBroker: ReadonlyMap<string, TopicQueues>): number {
  for (const queues of byBroker.values()) return queues.topicSysFlag
  return 0
}

/** `leaderAddress` replaces the address of id 0, whether or not there is a leader. */
function brokerData(group: BrokerGroup, leaderAddress: string | null = null): BrokerData {
  const members = [...group.members.values()].sort((a, b) => a.brokerId - b.brokerId)
  const brokerAddrs = new Map(members.map(({ brokerId, brokerAddr }) => [brokerId, brokerAddr]))
  if (leaderAddress !== null) brokerAddrs.set(LEADER_ID, leaderAddress)
  const data = BrokerData.of({
    brokerAddrs,
    brokerName: group.brokerName,
    cluster: group.clusterName,
    enableActingMaster: group.enableActingMaster === true
  })
  if (group.zoneName !== null) data.zoneName = group.zoneName
  return data
}

/**
 * As in 5.3, shows the smallest id of a group without a leader as 0, so that clients lock, query
 * and commit there.
 */
function putActingMaster(group: BrokerGroup, queues: TopicQueues, data: BrokerData): void {
  if (group.enableActingMaster !== true || group.members.has(LEADER_ID)) return
  if ((queues.perm & TopicPerm.write) !== 0) return
  for (const [smallest, address] of data.brokerAddrs) {
    data.brokerAddrs.delete(smallest)
    data.brokerAddrs.set(LEADER_ID, address)
    return
  }
}
