import { ResponseCode, response } from '../../../protocol/index.ts'
import type { Handlers } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { isTagType, notSupported } from './subscription.ts'

/**
 * CHECK_CLIENT_CONFIG (46): sent before a consumer with a filter other than tags starts. Responds
 * with 23 and the compiler's message for an invalid expression, and with 1 and RocketMQ's remark
 * while `enablePropertyFilter` is off.
 */
export const checkClientConfig: Handlers<MetadataContext> = {
  CHECK_CLIENT_CONFIG(request, _caller, broker) {
    const { expressionType, subString } = request.decodeBody().subscriptionData
    if (isTagType(expressionType)) return response(ResponseCode.SUCCESS)
    const type = broker.consumeHooks.expressionType
    if (type === undefined || !broker.config.values.enablePropertyFilter)
      return notSupported(expressionType)
    // RocketMQ has no message for this.
    if (expressionType !== type.name)
      return response(
        ResponseCode.SUBSCRIPTION_PARSE_FAILED,
        `no filter of the type "${expressionType}": TAG or ${type.name}`
      )
    const filter = type.compile(subString)
    return filter instanceof Error
      ? response(ResponseCode.SUBSCRIPTION_PARSE_FAILED, filter.message)
      : response(ResponseCode.SUCCESS)
  }
}
