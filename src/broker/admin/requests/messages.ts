import { topicNeed } from '../../../access/index.ts'
import type { MemoryReservation } from '../../../platform/index.ts'
import {
  type ConsumeQueueData,
  FRAME_BYTES_MAX,
  isOwnClient,
  QueryConsumeQueueResponseBody,
  READ,
  type RemotingCommand,
  RequestCode,
  type RequestOf,
  ResponseCode,
  responseTo,
  withStoreHost
} from '../../../protocol/index.ts'
import { DeliveryPool, type QueueRef, queryByTag } from '../../../store/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { Handlers } from '../../core/handler.ts'
import { withReservation } from '../../core/reserving.ts'
import { messageRejection } from '../../features/access/accounts/auth/index.ts'
import { isTagType, type Subscription } from '../../metadata/clients/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { shownMessage, storedOffset } from '../../metadata/offsets/index.ts'
import { subscriptionDataOf } from './clients.ts'
import { invalidParameter, success, systemError } from './rejections.ts'

export const messageAdminHandlers: Handlers<MetadataContext> = {
  /**
   * Sent to the address in the message id, which may be a follower by now,
   * so any member can respond.
   */
  VIEW_MESSAGE_BY_ID: (request, caller, broker) =>
    withReservation(broker, caller, async memory => {
      const { offset } = request.header
      const message = await memory.load(DeliveryPool.disk, () =>
        broker.store.lookups.messageAtOrThrow(offset)
      )
      if (message === null) return systemError(`can not find message by the offset, ${offset}`)
      const sender = clientOf(request, caller)
      const rejection = await messageRejection(message, sender, broker, topic => [
        topicNeed(topic, READ)
      ])
      return rejection ?? success(forTool(request, broker, message))
    }),

  /**
   * By key, or by unique key with `_UNIQUE_KEY_QUERY`. `indexType` (5.5) is K for
   * a key, U for a unique key, or T for a tag.
   */
  QUERY_MESSAGE: (request, caller, broker) =>
    withReservation(broker, caller, async memory => {
      for (;;) {
        const found = await queryMessages(request, broker, memory)
        if (found !== null) return found
        // Clients would take a part of the result for all of it. Doubling limits the repetitions.
        const bytes = Math.max(memory.denied!.bytes, Math.min(2 * memory.bytes, FRAME_BYTES_MAX))
        memory.release()
        if (!memory.tryResize(bytes, DeliveryPool.disk)) await memory.wait()
      }
    }),

  /** Units of a queue, and whether a group's filter accepts them. */
  async QUERY_CONSUME_QUEUE(request, _caller, broker) {
    const { topic, queueId } = request.header
    const index = storedOffset(broker.store, { topic, queueId }, request.header.index)
    const count = Math.min(UNITS_MAX, request.header.count)
    const { consumerGroup: group = '' } = request.header
    if (!broker.store.queues.queueIds(topic).includes(queueId))
      return systemError(`${queueId}@${topic} is not exist!`)
    const maxQueueIndex = broker.store.queues.maxOffset(topic, queueId)
    const minQueueIndex = broker.store.queues.minOffset(topic, queueId)
    // RocketMQ responds with SUCCESS and no body, and its own tool fails with a
    // NullPointerException.
    if (index < minQueueIndex || index >= maxQueueIndex)
      return systemError(`Index ${index} of ${queueId}@${topic} is not exist!`)
    const subscription = broker.consumers.find(group)?.subscriptions.get(topic)
    const body = QueryConsumeQueueResponseBody.of({
      maxQueueIndex,
      minQueueIndex,
      queueData: await unitsFrom({ topic, queueId }, index, count, subscription, broker)
    })
    if (subscription !== undefined) {
      body.subscriptionData = subscriptionDataOf(subscription)
      body.filterData = filterText(group, subscription)
    } else if (group !== '') body.filterData = `${group}@${topic} is not online!`
    return responseTo(request, {}, body)
  }
}

/** Returns a found message. RocketMQ's tools send further requests to its store host. */
function forTool(request: RemotingCommand, broker: MetadataContext, message: Buffer): Buffer {
  const shown = shownMessage(request, broker.store, message)
  if (isOwnClient(request) || !broker.term.isActive) return shown
  return withStoreHost([shown], broker.storeHost) ?? shown
}

/** Resolves to null if the memory for the result was denied. */
async function queryMessages(
  request: RequestOf<'QUERY_MESSAGE'>,
  broker: MetadataContext,
  memory: MemoryReservation
): Promise<RemotingCommand | null> {
  const { header } = request
  const { defaultQueryMaxNum, maxMsgsNumBatch } = broker.config.values
  const requested = header._UNIQUE_KEY_QUERY === true ? defaultQueryMaxNum : header.maxNum
  const indexType = header.indexType || 'K'
  if (!['K', 'U', 'T'].includes(indexType))
    return invalidParameter(request, `indexType is ${indexType}, allowed are K, U and T`)
  const query = {
    topic: header.topic,
    key: header.key,
    maxMessages: Math.max(1, Math.min(requested, maxMsgsNumBatch)),
    beginTimestamp: header.beginTimestamp,
    endTimestamp: header.endTimestamp,
    memory
  }
  const shown = (message: Buffer): Buffer => forTool(request, broker, message)
  if (indexType === 'T') {
    const { messages, isComplete } = await queryByTag(broker.store, { ...query, tag: query.key })
    if (memory.denied !== null) return null
    const remark = isComplete
      ? null
      : 'only the newest messages were searched: narrow the time range'
    // Clients require the index's position, although no index is involved.
    return queryResponse(messages.map(shown), remark, {
      lastUpdateTimestamp: 0,
      lastUpdatePhysicalOffset: 0
    })
  }
  const found = await broker.store.lookups.query({ ...query, includeTiered: true })
  if (memory.denied !== null) return null
  const older = broker.store.tables.tiered.isOn ? 'tiered storage was' : 'moved messages were'
  const remark =
    found.incomplete === undefined ? null : `${older} not searched: ${found.incomplete}`
  return queryResponse(found.messages.map(shown), remark, found)
}

/** Bytes of a frame reserved for the response header. */
const HEADER_RESERVE_BYTES = 65_536

const NOT_FOUND = 'can not find message, maybe time range not correct'

/** Builds the response to a query. `incompleteRemark` is null if everything was searched. */
function queryResponse(
  messages: readonly Buffer[],
  incompleteRemark: string | null,
  index: { lastUpdateTimestamp: number; lastUpdatePhysicalOffset: number }
): RemotingCommand {
  const found = responseTo(RequestCode.QUERY_MESSAGE, {
    indexLastUpdateTimestamp: index.lastUpdateTimestamp,
    indexLastUpdatePhyoffset: index.lastUpdatePhysicalOffset
  })
  if (messages.length === 0 && incompleteRemark !== null) return systemError(incompleteRemark)
  if (messages.length === 0)
    return { ...found, code: ResponseCode.QUERY_NOT_FOUND, remark: NOT_FOUND }
  const body = Buffer.concat(newestThatFit(messages))
  return { ...found, remark: incompleteRemark, body }
}

/** Drops the oldest messages if all together exceed a frame. */
function newestThatFit(messages: readonly Buffer[]): readonly Buffer[] {
  let bytes = 0
  let first = messages.length
  while (first > 0) {
    bytes += messages[first - 1]!.length
    if (bytes > FRAME_BYTES_MAX - HEADER_RESERVE_BYTES && first < messages.length) break
    first--
  }
  return messages.slice(first)
}

/** Maximum number of units in one response. Clients request more from a later index. */
const UNITS_MAX = 10_000

/** Returns the group's filter as JSON; `null` if it has none or the expression does not compile. */
function filterText(consumerGroup: string, subscription: Subscription): string {
  const { topic, expression, expressionType, version: clientVersion, filter } = subscription
  if (filter === null) return 'null'
  const data = { clientVersion, consumerGroup, expression, expressionType, topic }
  return JSON.stringify(data, null, '\t')
}

/**
 * Returns whether the group's tags accept a unit. False for expressions over properties, which
 * units do not contain (as in RocketMQ).
 */
function passesByTag(subscription: Subscription | undefined, tagsCode: number): boolean {
  if (subscription === undefined || !isTagType(subscription.expressionType)) return false
  return subscription.codes?.has(tagsCode) ?? true
}

async function unitsFrom(
  { topic, queueId }: QueueRef,
  index: number,
  count: number,
  subscription: Subscription | undefined,
  { store }: MetadataContext
): Promise<ConsumeQueueData[]> {
  const data: ConsumeQueueData[] = []
  while (data.length < count) {
    const offset = store.queues.advance(topic, queueId, index, data.length)
    const units = await store.lookups.units(topic, queueId, offset, count - data.length)
    if (units.length === 0) break
    for (const unit of units)
      data.push({
        physicOffset: unit.physicalOffset,
        physicSize: unit.size,
        tagsCode: unit.tagsCode,
        eval: passesByTag(subscription, unit.tagsCode)
      })
  }
  return data
}
