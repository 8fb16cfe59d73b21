import {
  GetConsumerListByGroupResponseBody,
  RequestCode,
  ResponseCode,
  requiredText,
  response
} from '../../../protocol/index.ts'
import type { Handler } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { consumerIds, localConsumerIds, OWN_CONSUMERS_ONLY } from './consumerIds.ts'

/**
 * GET_CONSUMER_LIST_BY_GROUP (38), as RocketMQ's `ConsumerManageProcessor`. An empty list is an
 * error, so that clients keep their queues. An incomplete one would take queues from consumers.
 */
export const consumerList: Handler<MetadataContext> = {
  code: RequestCode.GET_CONSUMER_LIST_BY_GROUP,
  needsLeader: false,
  needsKnownConsumers: true,
  servedWithoutMaster: true,
  async handle(request, caller, broker) {
    const name = requiredText(request.extFields, 'consumerGroup')
    const isLocalOnly = caller.forwarded && request.extFields?.[OWN_CONSUMERS_ONLY] !== undefined
    const consumerIdList = isLocalOnly
      ? localConsumerIds(broker, name)
      : await consumerIds(broker, name)
    if (consumerIdList.length === 0)
      return response(ResponseCode.SYSTEM_ERROR, `no consumer for this group, ${name}`)
    const body = GetConsumerListByGroupResponseBody.encode({ consumerIdList })
    return response(ResponseCode.SUCCESS, null, null, body)
  }
}
