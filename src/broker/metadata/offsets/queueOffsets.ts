import {
  optionalText,
  RequestCode,
  ResponseCode,
  requiredInt,
  requiredLong,
  requiredText,
  response
} from '../../../protocol/index.ts'
import type { Handler } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'

/**
 * GET_MAX_OFFSET (30): the queue's end; 0 for a queue that was never written. Uses the read index,
 * because clients choose their first offset by it.
 */
export const getMaxOffset: Handler<MetadataContext> = {
  code: RequestCode.GET_MAX_OFFSET,
  needsLeader: true,
  servedWithoutMaster: true,
  async handle(request, _caller, broker) {
    const topic = requiredText(request.extFields, 'topic')
    const queueId = requiredInt(request.extFields, 'queueId')
    await broker.offsets.awaitEndOffsets()
    return response(ResponseCode.SUCCESS, null, {
      offset: String(broker.store.queues.maxOffset(topic, queueId))
    })
  }
}

/** GET_MIN_OFFSET (31): the first offset that the queue still has. */
export const getMinOffset: Handler<MetadataContext> = {
  code: RequestCode.GET_MIN_OFFSET,
  needsLeader: false,
  handle(request, _caller, broker) {
    const topic = requiredText(request.extFields, 'topic')
    const queueId = requiredInt(request.extFields, 'queueId')
    return response(ResponseCode.SUCCESS, null, {
      offset: String(broker.store.queues.minOffset(topic, queueId))
    })
  }
}

/**
 * SEARCH_OFFSET_BY_TIMESTAMP (29), with the same results as RocketMQ 5.3.3. Uses the read index
 * near the end, where clients choose their first offset by it.
 */
export const searchOffset: Handler<MetadataContext> = {
  code: RequestCode.SEARCH_OFFSET_BY_TIMESTAMP,
  needsLeader: true,
  servedWithoutMaster: true,
  async handle(request, _caller, broker) {
    const topic = requiredText(request.extFields, 'topic')
    const queueId = requiredInt(request.extFields, 'queueId')
    const timestamp = requiredLong(request.extFields, 'timestamp')
    const upper = optionalText(request.extFields, 'boundaryType')?.toLowerCase() === 'upper'
    await broker.offsets.awaitEndOffsets()
    const offset = await broker.store.lookups.offsetByTime(
      topic,
      queueId,
      timestamp,
      upper ? 'upper' : 'lower'
    )
    return response(ResponseCode.SUCCESS, null, { offset: String(offset) })
  }
}

/** GET_EARLIEST_MSG_STORETIME (32): -1 for an empty queue. */
export const getEarliestStoreTime: Handler<MetadataContext> = {
  code: RequestCode.GET_EARLIEST_MSG_STORETIME,
  needsLeader: false,
  async handle(request, _caller, broker) {
    const topic = requiredText(request.extFields, 'topic')
    const queueId = requiredInt(request.extFields, 'queueId')
    const timestamp = await broker.store.lookups.earliestStoreTime(topic, queueId)
    return response(ResponseCode.SUCCESS, null, { timestamp: String(timestamp) })
  }
}
