import type { Handlers } from '../../../core/handler.ts'
import type { SendPath } from '../../../produce/send/index.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import { gatewayRead } from './gatewayRead.ts'
import { gatewayStore } from './gatewayStore.ts'
import type { GatewayPops } from './pops.ts'
import { GatewayQuotas } from './quotas.ts'

export { topRetainedUsage, topSessionUsage } from './quotas.ts'
export { SubscriberIndex } from './subscriberIndex.ts'
export { reportedSubscribers, SubscriberReports } from './subscriberReports.ts'
export { ALL_TOPICS, type Subscriber } from './subscribers.ts'

/** Handlers for gateways of other protocols, which keep their state in the log. */
export function gatewayHandlers(
  broker: DeliveryContext,
  path: SendPath,
  pops: GatewayPops
): Handlers<DeliveryContext> {
  broker.platform.memory.shares.state.track(() => broker.store.tables.diskValues.unwrittenBytes)
  return { ...gatewayStore(path, pops, new GatewayQuotas(broker)), ...gatewayRead(pops) }
}
