import {
  fieldText,
  hasLogicalOffset,
  isLogicalBrokerName,
  type MessageQueue,
  type QueueMapping,
  type RemotingCommand,
  type Segment,
  TopicQueueMappingDetail,
  TopicQueueMappingInfo,
  Version
} from '../../../protocol/index.ts'
import type { TopicSettings } from '../../../store/index.ts'

/** A topic with logical queues. */
export interface StaticTopic extends TopicSettings {
  readonly mapping: QueueMapping
}

/** Maximum number of logical queues of a topic. Each costs about 150 bytes of the log per move. */
export const LOGICAL_QUEUES_MAX = 4_096
/**
 * Maximum number of segments of a logical queue. Expired ones are removed, so only moves within
 * days add up.
 */
export const SEGMENTS_MAX = 64

export function isStatic(topic: TopicSettings): topic is StaticTopic {
  return topic.mapping !== undefined
}

/**
 * Returns whether the request's queue ids and offsets are logical. Clients before 5.0 do not know
 * logical queues: their routes list the physical ones. Broker groups specify it with `lo`.
 */
export function isLogical(
  topic: TopicSettings | undefined,
  request: { version: number; extFields: RemotingCommand['extFields'] }
): topic is StaticTopic {
  if (topic?.mapping === undefined) return false
  const named = fieldText(request, 'lo')
  return named === undefined ? request.version >= Version.V5_0_0 : named === 'true'
}

/** Returns the segments of a logical queue, oldest first; empty if this group does not know it. */
export function segmentsOf({ mapping }: StaticTopic, queueId: number): readonly Segment[] {
  return mapping.queues[queueId] ?? []
}

/**
 * Returns the segment that accepts the writes of a logical queue, as clients name it; null if they
 * name a physical queue, undefined for an unknown one.
 */
export function writableSegmentOf(
  topic: TopicSettings,
  { brokerName, queueId }: MessageQueue
): Segment | null | undefined {
  if (!isStatic(topic) || !isLogicalBrokerName(brokerName)) return null
  return segmentsOf(topic, queueId).at(-1)
}

/** A logical queue by one of its segments. */
export interface Owner {
  readonly queueId: number
  readonly segment: Segment
  /** The next segment; null if this one accepts the queue's writes. */
  readonly next: Segment | null
}

const owners = new WeakMap<QueueMapping, ReadonlyMap<number, Owner>>()

/** Returns the logical queues to which the physical queues of a group belong, by physical id. */
export function ownersOf({ mapping }: StaticTopic, brokerName: string): ReadonlyMap<number, Owner> {
  const known = owners.get(mapping)
  if (known !== undefined) return known
  const byPhysicalId = new Map<number, Owner>()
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
  topic: StaticTopic,
  brokerName: string,
  queueId: number
): Owner | undefined {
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

/**
 * Merges a request's mapping into the current one. Queues that it omits and offsets that it does
 * not know stay unchanged, because an interrupted change is repeated from its beginning.
 */
export function mergedMapping(
  { scope, epoch, totalQueues, hostedQueues }: TopicQueueMappingDetail,
  present: QueueMapping | undefined
): QueueMapping {
  const queues = { ...present?.queues }
  for (const [id, segments] of hostedQueues) {
    const known = queues[id] ?? []
    queues[id] = segments.map(segment =>
      hasLogicalOffset(segment)
        ? segment
        : (known.find(old => isSameQueue(old, segment)) ?? segment)
    )
  }
  return { scope, epoch, totalQueues, queues }
}

/**
 * Validates a new mapping (`checkLogicQueueMappingItemOffset`,
 * `makeSureLogicQueueMappingItemImmutable`). Returns the problem, or null.
 */
export function mappingProblem(
  detail: TopicQueueMappingDetail,
  present: QueueMapping | undefined,
  force: boolean
): string | null {
  const { epoch, totalQueues, hostedQueues } = detail
  if (totalQueues < 1 || totalQueues > LOGICAL_QUEUES_MAX)
    return `it has ${totalQueues} queues, use 1 to ${LOGICAL_QUEUES_MAX}`
  for (const [id, segments] of hostedQueues) {
    const problem =
      id < 0 || id >= totalQueues ? `it has ${totalQueues} queues` : segmentsProblem(segments)
    if (problem !== null) return `queue ${id}: ${problem}`
  }
  if (present === undefined || force) return null
  if (epoch < present.epoch)
    return `it was created at ${epoch}, but the current one at ${present.epoch}: read it again`
  if (detail.scope !== present.scope) return `its scope is ${detail.scope}, not ${present.scope}`
  for (const [id, segments] of hostedQueues) {
    const problem = changeProblem(present.queues[id] ?? [], segments, epoch === present.epoch)
    if (problem !== null) return `queue ${id}: ${problem}`
  }
  return null
}

function segmentsProblem(segments: readonly Segment[]): string | null {
  if (segments.length === 0 || segments.length > SEGMENTS_MAX)
    return `it has ${segments.length} segments, use 1 to ${SEGMENTS_MAX}`
  for (const [at, segment] of segments.entries()) {
    const { gen, queueId, startOffset, logicOffset } = segment
    if (gen < 0 || queueId < 0 || startOffset < 0) return 'a segment has a negative number'
    const before = segments[at - 1]
    if (!hasLogicalOffset(before ?? segment))
      return 'only its last segment may lack an offset, not its first'
    if (before === undefined) continue
    if (gen <= before.gen) return 'the generations of its segments do not increase'
    if (hasLogicalOffset(segment) && logicOffset <= before.logicOffset)
      return 'the offsets of its segments do not increase'
  }
  return null
}

function isSameQueue(a: Segment, b: Segment): boolean {
  return a.gen === b.gen && a.bname === b.bname && a.queueId === b.queueId
}

/** Existing segments must stay unchanged, except for an offset that was still unknown. */
function changeProblem(
  before: readonly Segment[],
  after: readonly Segment[],
  sameEpoch: boolean
): string | null {
  for (const old of before) {
    const same = after.find(({ gen }) => gen === old.gen)
    if (same === undefined) continue
    const isKept =
      isSameQueue(old, same) &&
      same.startOffset === old.startOffset &&
      (!hasLogicalOffset(old) || !hasLogicalOffset(same) || same.logicOffset === old.logicOffset)
    if (!isKept) return `its generation ${old.gen} would change`
  }
  const last = before.at(-1)
  if (sameEpoch && last !== undefined && after.at(-1)!.gen !== last.gen)
    return 'it has moved, but the mapping is not newer'
  return null
}
