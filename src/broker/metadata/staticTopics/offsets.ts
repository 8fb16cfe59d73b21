import {
  hasLogicalOffset,
  logicalOffset,
  optionalLong,
  optionalText,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requiredInt,
  requiredLong,
  requiredText,
  response,
  type Segment,
  segmentAt,
  segmentOffset
} from '../../../protocol/index.ts'
import type { Caller, Handler } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { endOf, forwardToOwner, querySegment, textsOf, unknownQueue } from './forward.ts'
import { isLogical, type StaticTopic, segmentsOf } from './mapping.ts'

type QueryFields = Readonly<Record<string, number | boolean | string>>

/** A request about a logical queue that this group leads. */
interface LogicalRequest {
  readonly request: RemotingCommand
  readonly caller: Caller
  readonly broker: MetadataContext
  readonly topic: StaticTopic
  readonly segments: readonly Segment[]
  /**
   * Sends the same request for the physical queue of a segment. Resolves to null if there is no
   * response.
   */
  query(segment: Segment, fields?: QueryFields): Promise<RemotingCommand | null>
}

/** Handles a request about a logical queue; resolves to null for no response. */
type LogicalHandler = (request: LogicalRequest) => Promise<RemotingCommand | null>

/**
 * Adds static topics to handlers of requests for offsets. The handlers themselves know physical
 * queues only.
 */
export function withStaticTopics(
  handlers: readonly Handler<MetadataContext>[]
): Handler<MetadataContext>[] {
  return handlers.map(handler => {
    const logicalHandler = handlersByCode.get(handler.code)
    return logicalHandler === undefined ? handler : withStaticTopic(handler, logicalHandler)
  })
}

function withStaticTopic(
  handler: Handler<MetadataContext>,
  logicalHandler: LogicalHandler
): Handler<MetadataContext> {
  return {
    ...handler,
    handle(request, caller, broker) {
      const topic = broker.topics.find(optionalText(request.extFields, 'topic') ?? '')
      if (!isLogical(topic, request)) return handler.handle(request, caller, broker)
      const response = handleLogically(handler, logicalHandler, topic, request, caller, broker)
      if (handler.withoutLeader !== 'silence') return response
      return response.then(
        sent => (sent !== null && transientCodes.includes(sent.code) ? null : sent),
        () => null
      )
    }
  }
}

/** Codes of a group that is temporarily unavailable. Clients would mistake them for a result. */
const transientCodes: readonly number[] = [
  ResponseCode.SYSTEM_ERROR,
  ResponseCode.SERVICE_NOT_AVAILABLE
]

async function handleLogically(
  handler: Handler<MetadataContext>,
  logicalHandler: LogicalHandler,
  topic: StaticTopic,
  request: RemotingCommand,
  caller: Caller,
  broker: MetadataContext
): Promise<RemotingCommand | null> {
  const { brokerName } = broker.config.settings
  const queueId = requiredInt(request.extFields, 'queueId')
  const segments = segmentsOf(topic, queueId)
  const last = segments.at(-1)
  if (last === undefined) return unknownQueue(topic, queueId, brokerName)
  if (last.bname !== brokerName)
    return await forwardToOwner(request, last, broker, { repeatable: true })
  const query: LogicalRequest['query'] = async (segment, fields = {}) => {
    if (segment.bname !== brokerName) return await querySegment(request, segment, fields, broker)
    const changes = textsOf({ ...fields, queueId: segment.queueId, lo: false })
    const extFields = { ...request.extFields, ...changes }
    return await handler.handle({ ...request, extFields }, caller, broker)
  }
  return await logicalHandler({ request, caller, broker, topic, segments, query })
}

/** Returns the response with the logical offset; responses without an offset are unchanged. */
function atOffset(response: RemotingCommand | null, segment: Segment): RemotingCommand | null {
  const offset = optionalLong(response?.extFields ?? null, 'offset')
  if (response?.code !== ResponseCode.SUCCESS || offset === null || offset < 0) return response
  return offsetResponse(logicalOffset(segment, offset))
}

function offsetResponse(offset: number): RemotingCommand {
  return response(ResponseCode.SUCCESS, null, { offset: String(offset) })
}

/** While the queue moves, its end is that of the previous segment. */
const maxOffset: LogicalHandler = async ({ segments, query }) => {
  const last = segments.findLast(hasLogicalOffset)!
  return atOffset(await query(last), last)
}

const minOffset: LogicalHandler = async ({ segments, query }) => {
  const first = segments[0]!
  return atOffset(await query(first), first)
}

const earliestStoreTime: LogicalHandler = async ({ segments, query }) => {
  for (const segment of segments) {
    const response = await query(segment)
    const isEmpty = optionalLong(response?.extFields ?? null, 'timestamp') === -1
    if (!isEmpty || segment === segments.at(-1)) return response
  }
  return null
}

/** Finds the first message at or after the time; with `upper`, the last one at or before it. */
const searchOffset: LogicalHandler = async ({ request, broker, topic, segments, query }) => {
  const upper = optionalText(request.extFields, 'boundaryType')?.toLowerCase() === 'upper'
  const timestamp = requiredLong(request.extFields, 'timestamp') + (upper ? 1 : 0)
  const positioned = segments.filter(hasLogicalOffset)
  for (const segment of positioned) {
    const response = await query(segment, { timestamp, boundaryType: 'lower' })
    const offset = optionalLong(response?.extFields ?? null, 'offset')
    if (response?.code !== ResponseCode.SUCCESS || offset === null) return response
    const isPast =
      segment !== positioned.at(-1) && offset >= (await endOf(segment, topic.topicName, broker))
    if (!isPast)
      return offsetResponse(Math.max(0, logicalOffset(segment, offset) - (upper ? 1 : 0)))
  }
  return null
}

/**
 * Returns the marker offset that a group has at the last segment after it was reset to the given
 * older segment. Without any offset there, older segments are queried.
 */
function resetMarkerOf({ gen }: Segment): number {
  return -2 - gen
}

/**
 * Consumer offsets are stored at the segment that they point to, so that tools and clients before
 * 5.0 find them there.
 */
const queryConsumerOffset: LogicalHandler = async ({ request, broker, topic, segments, query }) => {
  const positioned = segments.filter(hasLogicalOffset)
  if (segments.length > 1) {
    const group = requiredText(request.extFields, 'consumerGroup')
    const { queueId } = segments.at(-1)!
    const known = await broker.offsets.query(group, topic.topicName, queueId)
    const named = positioned.find(segment => resetMarkerOf(segment) === known)
    if (named !== undefined)
      return atOffset(await query(named, { setZeroIfNotFound: false }), named)
  }
  for (const segment of positioned.slice(1).reverse()) {
    const response = await query(segment, { setZeroIfNotFound: false })
    if (response?.code !== ResponseCode.QUERY_NOT_FOUND) return atOffset(response, segment)
  }
  const first = positioned[0]!
  return atOffset(await query(first), first)
}

const updateConsumerOffset: LogicalHandler = async ({
  request,
  caller,
  broker,
  topic,
  segments,
  query
}) => {
  const { term } = broker
  const offset = requiredLong(request.extFields, 'commitOffset')
  const segment = segmentAt(segments, offset)!
  const last = segments.at(-1)!
  const group = requiredText(request.extFields, 'consumerGroup')
  const queue = { group, topic: topic.topicName, queueId: last.queueId }
  const known = broker.offsets.known(group, queue.topic, queue.queueId)
  if (segment === last) {
    // With its first offset here, the group has left the earlier segments, so it must have no lag
    // in them.
    if (known < 0)
      for (const before of segments.slice(0, -1))
        await endOf(before, topic.topicName, broker)
          .then(commitOffset => query(before, { commitOffset }))
          .catch(() => null)
  } else if (known !== -1 && known !== resetMarkerOf(segment)) {
    const key = `${queue.topic}@${group}@${queue.queueId}`
    if (!broker.offsets.order.isInOrder(caller, key))
      return response(ResponseCode.SERVICE_NOT_AVAILABLE, 'the group has a larger offset')
    const mark = { ...queue, offset: resetMarkerOf(segment) }
    await term.execute({ type: 'setOffsets', offsets: [mark] })
  }
  return await query(segment, { commitOffset: segmentOffset(segment, offset) })
}

const handlersByCode = new Map<number, LogicalHandler>([
  [RequestCode.GET_MAX_OFFSET, maxOffset],
  [RequestCode.GET_MIN_OFFSET, minOffset],
  [RequestCode.GET_EARLIEST_MSG_STORETIME, earliestStoreTime],
  [RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, searchOffset],
  [RequestCode.QUERY_CONSUMER_OFFSET, queryConsumerOffset],
  [RequestCode.UPDATE_CONSUMER_OFFSET, updateConsumerOffset]
])
