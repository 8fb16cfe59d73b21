/** Reads the mapping of a static topic, as one broker group stores it. */
import {
  type MessageQueue,
  TopicQueueMappingDetail,
  TopicQueueMappingInfo
} from './bodies/index.ts'
import { isLogicalBrokerName, type QueueMapping, type Segment } from './logicalQueues.ts'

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
