import type { MessageQueue, TopicRouteData } from './bodies/index.ts'
import {
  type LogicQueueMappingItem,
  TopicQueueMappingDetail,
  TopicQueueMappingInfo
} from './bodies/topics.ts'

/**
 * Logical queues of static topics (RocketMQ 5.0, `TopicQueueMappingUtils`). A logical queue is a
 * chain of segments, each a physical queue on some broker group. Its last segment receives the
 * writes, so the queue is moved by adding a segment. Clients use logical queue ids and offsets;
 * messages and consumer offsets are stored with the physical ones.
 */
export type Segment = Readonly<LogicQueueMappingItem>

/** Logical queues of a topic, as one broker group knows them. */
export interface QueueMapping {
  readonly scope: string
  /** Version of the mapping, the same at all groups of the topic; ms since 1970. */
  readonly epoch: number
  readonly totalQueues: number
  /** Segments by logical queue id, oldest first. */
  readonly queues: Readonly<Record<string, readonly Segment[]>>
}

const MOCK_BROKER_PREFIX = '__syslo__'
const GLOBAL_SCOPE = '__global__'

/** Returns the broker name that clients use for logical queues (`getMockBrokerName`). */
export function logicalBrokerName(scope: string): string {
  return MOCK_BROKER_PREFIX + (scope === GLOBAL_SCOPE ? scope.slice(2) : scope)
}

export function isLogicalBrokerName(brokerName: string): boolean {
  return brokerName.startsWith(MOCK_BROKER_PREFIX)
}

/** Returns whether a request's broker name is that of a group other than `own`. */
export function isOtherGroup(named: string, own: string): boolean {
  return named !== own && named !== '' && !isLogicalBrokerName(named)
}

/**
 * Remark prefix of a request that another group forwarded, followed by the generation of its queue.
 * Clients sign header fields, but not the remark.
 */
export const FORWARDED_REMARK = 'passed on for generation '

/** Returns whether the segment's logical offset is known. It is unknown while a queue moves. */
export function hasLogicalOffset({ logicOffset }: Segment): boolean {
  return logicOffset >= 0
}

export function logicalOffset({ logicOffset, startOffset }: Segment, offset: number): number {
  return logicOffset + Math.max(0, offset - startOffset)
}

/** Returns the offset in the segment's own queue. */
export function segmentOffset({ logicOffset, startOffset }: Segment, offset: number): number {
  return Math.max(startOffset, offset - logicOffset + startOffset)
}

/**
 * Returns the segment that contains a logical offset, or the first segment for earlier offsets.
 * Returns undefined if no segment has a logical offset.
 */
export function segmentAt(segments: readonly Segment[], offset: number): Segment | undefined {
  const positioned = segments.filter(hasLogicalOffset)
  return positioned.findLast(({ logicOffset }) => logicOffset <= offset) ?? positioned[0]
}

/**
 * Returns the broker group that accepts writes for each logical queue, by queue id, with null for a
 * queue without one (`topicRouteData2EndpointsForStaticTopic`). Returns null if the topic is not
 * static.
 */
export function logicalQueuesOf({
  topicQueueMappingByBroker: registered = new Map()
}: Pick<TopicRouteData, 'topicQueueMappingByBroker'>): {
  brokerName: string
  groups: (string | null)[]
  registered: ReadonlyMap<string, TopicQueueMappingInfo>
} | null {
  const newestFirst = [...registered.values()].sort((a, b) => b.epoch - a.epoch)
  const newest = newestFirst[0]
  if (newest === undefined) return null
  const current = newestFirst.filter(({ epoch }) => epoch === newest.epoch)
  const total = Math.max(...current.map(one => one.totalQueues))
  const groups = Array.from(
    { length: total },
    (_, queueId) => newestFirst.find(({ currIdMap }) => currIdMap.has(queueId))?.bname ?? null
  )
  return { brokerName: logicalBrokerName(newest.scope), groups, registered }
}

type MappedTopic = { readonly mapping: QueueMapping }

/**
 * Returns the segment that accepts the writes of a logical queue, as clients name it; null if they
 * name a physical queue, undefined for an unknown one.
 */
export function writableSegmentOf(
  { mapping }: { readonly mapping?: QueueMapping | undefined },
  { brokerName, queueId }: MessageQueue
): Segment | null | undefined {
  if (mapping === undefined || !isLogicalBrokerName(brokerName)) return null
  return mapping.queues[queueId]?.at(-1)
}

/** A logical queue by one of its segments. */
export interface SegmentOwner {
  readonly queueId: number
  readonly segment: Segment
  /** The next segment; null if this one accepts the queue's writes. */
  readonly next: Segment | null
}

const owners = new WeakMap<QueueMapping, ReadonlyMap<number, SegmentOwner>>()

/** Returns the logical queues to which the physical queues of a group belong, by physical id. */
export function ownersOf(
  { mapping }: MappedTopic,
  brokerName: string
): ReadonlyMap<number, SegmentOwner> {
  const known = owners.get(mapping)
  if (known !== undefined) return known
  const byPhysicalId = new Map<number, SegmentOwner>()
  for (const [id, segments] of Object.entries(mapping.queues))
    for (const [at, segment] of segments.entries())
      if (segment.bname === brokerName)
        byPhysicalId.set(segment.queueId, {
          queueId: Number(id),
          segment,
          next: segments[at + 1] ?? null
        })
  owners.set(mapping, byPhysicalId)
  return byPhysicalId
}

/**
 * Returns the logical queue of a message that was pending for a physical one. Tools remove empty
 * segments even if messages are pending for them; those go to another queue, always the same one.
 * Returns undefined if this group has none.
 */
export function ownerOfWaiting(
  topic: MappedTopic,
  brokerName: string,
  queueId: number
): SegmentOwner | undefined {
  const owners = ownersOf(topic, brokerName)
  return owners.get(queueId) ?? [...owners.values()][queueId % owners.size]
}

/** Returns the number of physical queues that a group needs for its segments. */
export function queuesUsed({ queues }: QueueMapping, brokerName: string): number {
  const ids = Object.values(queues)
    .flat()
    .filter(({ bname }) => bname === brokerName)
    .map(({ queueId }) => queueId)
  return 1 + ids.reduce((max, id) => Math.max(max, id), -1)
}

/** Returns the entry for name servers: the logical queues whose writes this group accepts. */
export function mappingInfoOf(
  topic: string,
  brokerName: string,
  { scope, epoch, totalQueues, queues }: QueueMapping
): TopicQueueMappingInfo {
  const currIdMap = new Map<number, number>()
  for (const [id, segments] of Object.entries(queues)) {
    const last = segments.at(-1)
    if (last?.bname === brokerName) currIdMap.set(Number(id), last.queueId)
  }
  return TopicQueueMappingInfo.of({
    topic,
    bname: brokerName,
    scope,
    epoch,
    totalQueues,
    currIdMap
  })
}

export function mappingDetailOf(
  topic: string,
  brokerName: string,
  mapping: QueueMapping
): TopicQueueMappingDetail {
  const hostedQueues = new Map(
    Object.entries(mapping.queues).map(([id, segments]) => [Number(id), [...segments]])
  )
  return TopicQueueMappingDetail.of({
    ...mappingInfoOf(topic, brokerName, mapping),
    hostedQueues
  })
}
