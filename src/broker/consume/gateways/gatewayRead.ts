import { crc32 } from 'node:zlib'
import {
  GATEWAY_SPACE,
  GatewayQuery,
  GatewayValues,
  RequestCode,
  ResponseCode,
  response,
  responseTo
} from '../../../protocol/index.ts'
import type { Handlers } from '../../core/handler.ts'
import type { ConsumeContext } from '../context.ts'
import type { GatewayPops } from './pops.ts'
import { gatewayValues } from './quotas.ts'
import { untilLogApplied } from './untilLogApplied.ts'

/** Response size in characters above which the remaining values are left for the next page. */
const RESPONSE_LENGTH_MAX = 2 * 1024 * 1024

/** GATEWAY_READ: returns values that gateways have stored, and which gateways are dead. */
export const gatewayRead = (pops: GatewayPops): Handlers<ConsumeContext> => ({
  async GATEWAY_READ({ body }, _caller, broker) {
    const { space, keys, after, gateways } = GatewayQuery.decode(body)
    if (!space.startsWith(GATEWAY_SPACE))
      return response(ResponseCode.NO_PERMISSION, `gateways only read values in ${GATEWAY_SPACE}…`)
    await untilLogApplied(broker)
    const { store } = broker
    const present = gatewayValues(space).encoded(store.tables)
    const result = GatewayValues.of()
    let length = 0
    // If the last key was removed meanwhile, the gateway reads from the beginning again.
    let begun = after === undefined || !present.has(after)
    for (const key of keys.length > 0 ? keys : present.keys()) {
      const value = present.get(key)
      if (begun && value !== undefined) {
        result.values.push({ key, value })
        length += key.length + value.length
        if (length > RESPONSE_LENGTH_MAX) break
      }
      begun ||= key === after
    }
    result.more = length > RESPONSE_LENGTH_MAX
    result.dead = gateways.filter(name => pops.gateways.isDead(crc32(name)))
    result.term = store.raft.term
    return responseTo(RequestCode.GATEWAY_READ, {}, result)
  }
})
