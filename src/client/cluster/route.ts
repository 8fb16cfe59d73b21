import {
  compareText,
  REPLACED_SUFFIX,
  TopicPerm,
  type TopicQueueMappingInfo
} from '../../protocol/index.ts'
import type { MessageQueue } from './queue.ts'

/** Broker id of a group's leader. */
export const LEADER_ID = 0

/** Number of a topic's queues on a broker group, and their permissions. */
export interface QueueData {
  readonly brokerName: string
  readonly readQueueNums: number
  readonly writeQueueNums: number
  /** Bits: 2 writable, 4 readable. */
  readonly perm: number
  readonly topicSysFlag: number
}

/** A broker group with the addresses of its members. */
export interface BrokerData {
  readonly cluster: string
  readonly brokerName: string
  /**
   * `host:port` by broker id. Id 0 is the leader. While there is none it is missing, or in the
   * route of a cluster with several groups it is another address of this group.
   */
  readonly addresses: ReadonlyMap<number, string>
}

/** Broker groups and queues of a topic. */
export interface TopicRoute {
  readonly topic: string
  /** `brokerName:queues;…` of an ordered topic, or of any topic during an election; else null. */
  readonly orderConf: string | null
  readonly queues: readonly QueueData[]
  readonly brokers: readonly BrokerData[]
  /** Queues of a static topic, which move between broker groups; else absent or null. */
  readonly logical?: LogicalQueues | null
}

/** Queues of a static topic (RocketMQ 5.0). */
export interface LogicalQueues {
  /** Placeholder broker name, shared by all logical queues. */
  readonly brokerName: string
  /** Name of the broker group that accepts writes, by queue id; null if there is none. */
  readonly groups: readonly (string | null)[]
  /**
   * The mappings as registered by the broker groups, by broker name.
   *
   * @internal
   */
  readonly registered: ReadonlyMap<string, TopicQueueMappingInfo>
}

/**
 * Returns the writable queues of broker groups that have a leader. With `all`, includes leaderless
 * groups, so that a key keeps its queue during an election. For a static topic, always returns all
 * queues.
 */
export function publishQueues(route: TopicRoute, all = false): MessageQueue[] {
  const { topic } = route
  if (route.logical) return logicalQueues(topic, route.logical)
  const eligibleGroups = new Set(
    route.brokers.filter(b => all || b.addresses.has(LEADER_ID)).map(broker => broker.brokerName)
  )
  // A fixed list also keeps the groups that are down, which routes omit.
  if (route.orderConf)
    return orderedGroups(route.orderConf)
      .filter(({ brokerName }) => all || eligibleGroups.has(brokerName))
      .flatMap(({ brokerName, count }) => numbered(topic, brokerName, count))
  return [...route.queues]
    .sort((a, b) => compareText(a.brokerName, b.brokerName))
    .filter(data => (data.perm & TopicPerm.write) !== 0 && eligibleGroups.has(data.brokerName))
    .flatMap(data => numbered(topic, data.brokerName, data.writeQueueNums))
}

/** Parses the fixed list of an ordered topic's queues. */
export function orderedGroups(orderConf: string): { brokerName: string; count: number }[] {
  return orderConf
    .split(';')
    .map(part => part.split(':'))
    .map(([brokerName = '', count]) => ({ brokerName, count: Number(count) }))
    .filter(({ count }) => count > 0)
}

/**
 * Returns the names of the writable broker groups in alphabetical order, with or without a leader.
 * A group that has taken over the keys of another one appears in its place too.
 */
export function publishGroups({ queues, logical, orderConf }: TopicRoute): string[] {
  if (orderConf && !logical)
    return orderedGroups(orderConf)
      .map(({ brokerName }) => brokerName)
      .sort(compareText)
  const names = logical
    ? logical.groups.flatMap(group => group ?? [])
    : queues
        .filter(({ perm, writeQueueNums }) => (perm & TopicPerm.write) !== 0 && writeQueueNums > 0)
        .map(({ brokerName }) => brokerName)
  return (logical ? [...new Set(names)] : names).sort()
}

/** Returns the readable queues, including those of groups without a leader. */
export function subscribeQueues(route: TopicRoute): MessageQueue[] {
  if (route.logical) return logicalQueues(route.topic, route.logical)
  return readable(route).flatMap(data => numbered(route.topic, data.brokerName, data.readQueueNums))
}

/** Returns the names of the broker groups that have queues to consume. */
export function subscribeGroups(route: TopicRoute): string[] {
  return readable(route)
    .filter(data => data.readQueueNums > 0)
    .map(data => data.brokerName)
}

function readable(route: TopicRoute): QueueData[] {
  return route.queues.filter(data => (data.perm & TopicPerm.read) !== 0)
}

function logicalQueues(topic: string, { brokerName, groups }: LogicalQueues): MessageQueue[] {
  return numbered(topic, brokerName, groups.length)
}

/**
 * Filters out broker groups that another one has replaced. They keep running until they are
 * stopped, but receive no updates.
 */
export function withoutReplaced<T extends { brokerName: string }>(groups: readonly T[]): T[] {
  return groups.filter(({ brokerName }) => !brokerName.endsWith(REPLACED_SUFFIX))
}

/** Returns `host:port` of the group's leader; null if there is none. */
export function leaderAddress(broker: BrokerData | undefined): string | null {
  return broker?.addresses.get(LEADER_ID) ?? null
}

/** Returns the leader, or while there is none the replica with the smallest id. */
export function anyAddress(broker: BrokerData | undefined): string | null {
  if (broker === undefined || broker.addresses.size === 0) return null
  return broker.addresses.get(Math.min(...broker.addresses.keys())) ?? null
}

/** Whether both routes have the same addresses and queues. */
export function sameRoute(a: TopicRoute, b: TopicRoute): boolean {
  return a === b || fingerprint(a) === fingerprint(b)
}

function fingerprint(route: TopicRoute): string {
  const brokers = route.brokers
    .map(
      b =>
        `${b.brokerName}=${[...b.addresses]
          .map(([id, at]) => `${id}@${at}`)
          .sort(compareText)
          .join()}`
    )
    .sort(compareText)
  const queues = route.queues
    .map(q => `${q.brokerName}/${q.readQueueNums}/${q.writeQueueNums}/${q.perm}`)
    .sort(compareText)
  const moved = route.logical?.groups.join() ?? ''
  return `${brokers.join(';')}|${queues.join(';')}|${route.orderConf ?? ''}|${moved}`
}

function numbered(topic: string, brokerName: string, count: number): MessageQueue[] {
  const queues: MessageQueue[] = []
  for (let queueId = 0; queueId < count; queueId++) queues.push({ topic, brokerName, queueId })
  return queues
}
