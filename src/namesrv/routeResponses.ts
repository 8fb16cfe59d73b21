import {
  BrokerData,
  ClusterInfo,
  REPLACED_SUFFIX,
  RETRY_PREFIX,
  type TopicList,
  TopicPerm,
  TopicRouteData,
  TopicSysFlag
} from '../protocol/index.ts'
import type { RouteTable } from './routeTable.ts'
import { type BrokerGroup, LEADER_ID, type TopicQueues } from './routeTypes.ts'

/** Encodes responses to route requests. */

/** Returns null if no broker has the topic. */
export function routeOf(
  table: RouteTable,
  topic: string,
  options: {
    orderTopicConf: string | null
    supportActingMaster: boolean
    isDrained(brokerName: string): boolean
  }
): TopicRouteData | null {
  const byBroker = table.topics.get(topic)
  if (byBroker === undefined) return null
  const route = TopicRouteData.of()
  for (const [brokerName, queues] of byBroker) {
    const group = table.groups.get(brokerName)
    if (group === undefined) continue
    // RocketMQ's tools add up the lag of all groups in this route, whatever their permission. Other
    // routes keep a replaced group: a rollback needs the clients' heartbeats there.
    const isReplaced = queues.perm === 0 && brokerName.endsWith(REPLACED_SUFFIX)
    if (isReplaced && topic.startsWith(RETRY_PREFIX)) continue
    const data = brokerData(group, group.leaderAddress)
    if (options.supportActingMaster) putActingMaster(group, queues, data)
    route.brokerDatas.push(data)
    // A group that was drained while it was down registers before it learns of that.
    const isDrained = options.isDrained(brokerName)
    route.queueDatas.push(isDrained ? { ...queues, perm: queues.perm & ~TopicPerm.write } : queues)
    if (queues.mapping !== undefined) {
      route.topicQueueMappingByBroker ??= new Map()
      route.topicQueueMappingByBroker.set(brokerName, queues.mapping)
    }
    for (const { brokerAddr, filterServers } of group.members.values()) {
      if (filterServers.length > 0) route.filterServerTable.set(brokerAddr, [...filterServers])
    }
  }
  if (route.brokerDatas.length === 0) return null
  if (options.orderTopicConf !== null) route.orderTopicConf = options.orderTopicConf
  return route
}

export function clusterInfo(table: RouteTable): ClusterInfo {
  const info = ClusterInfo.of()
  for (const group of table.groups.values()) {
    info.brokerAddrTable.set(group.brokerName, brokerData(group))
  }
  for (const [cluster, names] of table.clusters) info.clusterAddrTable.set(cluster, [...names])
  return info
}

export function allTopics(table: RouteTable): TopicList {
  return { topicList: [...table.topics.keys()] }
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
  for (const group of table.groups.values()) {
    for (const member of group.members.values()) {
      return { brokerAddr: member.brokerAddr, topicList }
    }
  }
  return { topicList }
}

export function unitTopics(table: RouteTable): TopicList {
  return topicsWhere(table, byBroker => (flagOf(byBroker) & TopicSysFlag.unit) !== 0)
}

export function unitSubscribedTopics(table: RouteTable): TopicList {
  return topicsWhere(table, byBroker => (flagOf(byBroker) & TopicSysFlag.unitSub) !== 0)
}

export function unitSubscribedNotUnitTopics(table: RouteTable): TopicList {
  const both = TopicSysFlag.unit | TopicSysFlag.unitSub
  return topicsWhere(table, byBroker => (flagOf(byBroker) & both) === TopicSysFlag.unitSub)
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
