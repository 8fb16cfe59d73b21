import { orderedGroups, type QueueData, type TopicRoute } from '../../client/index.ts'
import {
  compareText,
  MESSAGE_TYPES,
  type MessageType,
  TopicPerm,
  type TopicType
} from '../../protocol/index.ts'
import {
  type Draft,
  type Endpoints,
  type MessageQueue,
  Permission,
  type Resource
} from '../wire/index.ts'

type QueueDraft = Draft<typeof MessageQueue>
export type EndpointsDraft = Draft<typeof Endpoints>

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
 * skip followers. Groups without a leader stay: keys would move otherwise, and push consumers
 * would drop the messages that they have from there.
 */
export function queuesOf(
  route: TopicRoute,
  topic: Resource,
  type: TopicType,
  endpoints: EndpointsDraft
): QueueDraft[] {
  // Further entries of a group only repeat its write queues.
  const groups = new Map(route.queues.toReversed().map(data => [data.brokerName, data]))
  for (const { brokerName, count } of orderedGroups(route.orderConf ?? ''))
    if (!groups.has(brokerName))
      groups.set(brokerName, { ...WRITE_ONLY, brokerName, writeQueueNums: count })
  const sorted = [...groups.values()].sort((a, b) => compareText(a.brokerName, b.brokerName))
  return sorted.flatMap(data => {
    const broker = { name: data.brokerName, id: 0, endpoints }
    const queue = { topic, broker, acceptMessageTypes: acceptedBy(type) }
    return permissionsOf(data).map((permission, id) => ({ ...queue, id, permission }))
  })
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
