import type { Handlers } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { checkClientConfig } from './checkClientConfig.ts'
import { clientOwner } from './clientIds.ts'
import { consumerList } from './consumerIds.ts'
import { heartbeat } from './heartbeat.ts'
import { unregisterClient } from './unregisterClient.ts'

export type { PulledQueues } from './broadcastPulls.ts'
export { idRejection } from './clientIds.ts'
export type { ClientInfo } from './clientInfo.ts'
export { type ConsumerGroup, ConsumerTable } from './consumers.ts'
export { ProducerTable } from './producers.ts'
export * from './subscription.ts'
export { clientTables, closeSilentClients } from './tables.ts'

export const clientHandlers: Handlers<MetadataContext> = {
  ...heartbeat,
  ...unregisterClient,
  ...consumerList,
  ...checkClientConfig,
  ...clientOwner
}
export { charactersOf, differingSubscribers, isCommitOfMember } from './consumers.ts'
export { queryRunningInfo } from './runningInfo.ts'
