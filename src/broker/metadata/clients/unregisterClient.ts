import { ResponseCode, response } from '../../../protocol/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { Handlers } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { idRejection } from './clientIds.ts'

/** UNREGISTER_CLIENT (35): responds after the client's offsets are committed (R-A2). */
export const unregisterClient: Handlers<MetadataContext> = {
  async UNREGISTER_CLIENT(request, caller, broker) {
    const { clientID: clientId = '' } = request.header
    const rejection = idRejection(clientId, clientOf(request, caller), broker)
    if (rejection !== null) return rejection
    const { producerGroup = null, consumerGroup = null } = request.header
    if (producerGroup !== null) broker.producers.unregister(producerGroup, caller.connection)
    if (consumerGroup !== null) {
      broker.consumers.unregister(consumerGroup, caller.connection)
      if (broker.term.isActive) await broker.store.offsets.awaitApplied()
    }
    return response(ResponseCode.SUCCESS)
  }
}
