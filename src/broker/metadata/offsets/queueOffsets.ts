import { responseTo } from '../../../protocol/index.ts'
import type { Handlers } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'

/**
 * GET_MAX_OFFSET (30): the queue's end; 0 for a queue that was never written. Uses the read index,
 * because clients choose their first offset by it.
 */
export const getMaxOffset: Handlers<MetadataContext> = {
  async GET_MAX_OFFSET(request, _caller, broker) {
    const { topic, queueId } = request.header
    await broker.offsets.awaitEndOffsets()
    return responseTo(request, { offset: broker.store.queues.maxOffset(topic, queueId) })
  }
}

/** GET_MIN_OFFSET (31): the first offset that the queue still has. */
export const getMinOffset: Handlers<MetadataContext> = {
  GET_MIN_OFFSET(request, _caller, broker) {
    const { topic, queueId } = request.header
    return responseTo(request, { offset: broker.store.queues.minOffset(topic, queueId) })
  }
}

/**
 * SEARCH_OFFSET_BY_TIMESTAMP (29), with the same results as RocketMQ 5.3.3. Uses the read index
 * near the end, where clients choose their first offset by it.
 */
export const searchOffset: Handlers<MetadataContext> = {
  async SEARCH_OFFSET_BY_TIMESTAMP(request, _caller, broker) {
    const { topic, queueId, timestamp } = request.header
    const upper = request.header.boundaryType?.toLowerCase() === 'upper'
    await broker.offsets.awaitEndOffsets()
    const offset = await broker.store.lookups.offsetByTime(
      topic,
      queueId,
      timestamp,
      upper ? 'upper' : 'lower'
    )
    return responseTo(request, { offset })
  }
}

/** GET_EARLIEST_MSG_STORETIME (32): -1 for an empty queue. */
export const getEarliestStoreTime: Handlers<MetadataContext> = {
  async GET_EARLIEST_MSG_STORETIME(request, _caller, broker) {
    const { topic, queueId } = request.header
    const timestamp = await broker.store.lookups.earliestStoreTime(topic, queueId)
    return responseTo(request, { timestamp })
  }
}
