/**
 * Parts of the clients for servers that talk to brokers on behalf of others. Not part of the
 * package's interface.
 */

export {
  AccessCheck,
  AccessPass,
  type AccessWatcher,
  type Claimant,
  type RequiredPermission
} from './accessCheck.ts'
export { onlyCluster } from './adminNameServer.ts'
export { AnyBroker } from './anyBroker.ts'
export { readBody } from './bodies.ts'
export { unknownGroup } from './callbacks.ts'
export type { CallOptions, Fields } from './caller.ts'
export { gatewayBackend } from './gatewayBackend.ts'
export { GatewayMessages } from './gatewayMessages.ts'
export { GatewayNotices } from './gatewayNotices.ts'
export { GatewayPops } from './gatewayPops.ts'
export {
  GatewayStorage,
  type Identity,
  type Refusal,
  type StoredTogether,
  type StoreWaiter
} from './gatewayStorage.ts'
export { GatewayStorages } from './gatewayStorages.ts'
export { ClientInstance, type ConsumerMembership } from './instance.ts'
export { commitOffset, queryProgress, queueEdge } from './offsets.ts'
export { type ResolvedOptions, resolveOptions } from './options.ts'
export { isCuredByLeader, LEADER_WITHIN_MS, patiently } from './patiently.ts'
export {
  batchAckBody,
  changeInvisibleTime,
  type Finished,
  type PoppedMessage,
  pop,
  popLite,
  popNotification
} from './pop.ts'
export { type PullResult, pull } from './pull.ts'
export { recallMessage } from './recall.ts'
export { type ReceivedMessage, readMessages } from './received.ts'
export { Recent } from './recent.ts'
export { publishGroups, subscribeQueues } from './route.ts'
export { runningInfoBody } from './runningInfo.ts'
export { DEAD_LETTER_REASON } from './sendBack.ts'
export { type QueueChoice, roundRobin, Sender } from './sender.ts'
export type { SendParts } from './sendRequest.ts'
export { atMost, pause } from './sleeper.ts'
export { subscriptionStart } from './startOffset.ts'
export {
  accepts,
  type Subscription,
  sqlSubscription,
  tagSubscription
} from './subscription.ts'
export { readTraceRecords, type TraceRecord } from './traceRecords.ts'
