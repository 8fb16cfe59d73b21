import {
  anyAddress,
  leaderAddress,
  orderedGroups,
  type QueueData,
  type TopicRoute
} from '../../client/index.ts'
import {
  compareText,
  MESSAGE_TYPES,
  type MessageType,
  TopicPerm,
  type TopicType
} from '../../protocol/index.ts'
import {
  AddressScheme,
  type Draft,
  type Endpoints,
  type MessageQueue,
  Permission,
  type Resource
} from '../wire/index.ts'

type QueueDraft = Draft<typeof MessageQueue>
export type EndpointsDraft = Draft<typeof Endpoints>

/** Maps a leader's `host:port` to the endpoints of the proxy that clients should use. */
export type EndpointsOf = (leader: string) => EndpointsDraft

/** RocketMQ's proxy announces only these types for a MIXED topic. */
const MIXED: readonly MessageType[] = ['NORMAL', 'FIFO', 'DELAY', 'TRANSACTION']

const WRITE_ONLY = { perm: TopicPerm.write, readQueueNums: 0, topicSysFlag: 0 }

/** Returns the numbers of the message types that a topic accepts. */
function acceptedBy(type: TopicType): number[] {
  if (type === 'UNSPECIFIED') return [0]
  return (type === 'MIXED' ? MIXED : [type]).map(name => MESSAGE_TYPES[name].grpc)
}

/**
 * Returns a topic's queues for clients of 5.x: only the leaders' queues, because not all clients
 * skip followers. Groups without a leader stay while the route has a fixed list of queues.
 */
export function queuesOf(
  route: TopicRoute,
  topic: Resource,
  type: TopicType,
  endpointsOf: EndpointsOf
): QueueDraft[] {
  const queues: QueueDraft[] = []
  const isFixed = route.orderConf !== null
  // Further entries of a group only repeat its write queues.
  const groups = new Map(route.queues.toReversed().map(data => [data.brokerName, data]))
  for (const { brokerName, count } of orderedGroups(route.orderConf ?? ''))
    if (!groups.has(brokerName))
      groups.set(brokerName, { ...WRITE_ONLY, brokerName, writeQueueNums: count })
  for (const data of [...groups.values()].sort((a, b) => compareText(a.brokerName, b.brokerName))) {
    const group = route.brokers.find(each => each.brokerName === data.brokerName)
    // Any proxy serves any group.
    const leader = isFixed ? anyAddress(group ?? route.brokers[0]) : leaderAddress(group)
    if (leader === null) continue
    const broker = { name: data.brokerName, id: 0, endpoints: endpointsOf(leader) }
    permissionsOf(data).forEach((permission, id) => {
      queues.push({ topic, id, permission, broker, acceptMessageTypes: acceptedBy(type) })
    })
  }
  return queues
}

/** Returns the permission of each queue: readable and writable ones first. */
function permissionsOf({ perm, readQueueNums, writeQueueNums }: QueueData): number[] {
  const reads = (perm & TopicPerm.read) === 0 ? 0 : readQueueNums
  const writes = (perm & TopicPerm.write) === 0 ? 0 : writeQueueNums
  const both = Math.min(reads, writes)
  const all = [
    ...Array<number>(both).fill(Permission.READ_WRITE),
    ...Array<number>(reads - both).fill(Permission.READ),
    ...Array<number>(writes - both).fill(Permission.WRITE)
  ]
  return all.length === 0 ? [Permission.NONE] : all
}

const IPV4 = /^\d{1,3}(\.\d{1,3}){3}$/

export function endpointsAt(host: string, port: number): EndpointsDraft {
  const scheme = host.includes(':')
    ? AddressScheme.IPv6
    : IPV4.test(host)
      ? AddressScheme.IPv4
      : AddressScheme.DOMAIN_NAME
  return { scheme, addresses: [{ host, port }] }
}
