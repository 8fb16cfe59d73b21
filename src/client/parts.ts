/**
 * Parts of the clients for servers that talk to brokers on behalf of others. Not part of the
 * package's interface.
 */

export { onlyCluster } from './adminNameServer.ts'
export { AnyBroker } from './anyBroker.ts'
export { readBody } from './bodies.ts'
export { unknownGroup } from './callbacks.ts'
export type { CallOptions, Fields } from './caller.ts'
export { ClientInstance, type ConsumerMembership } from './instance.ts'
export { commitOffset, queryOffset, queryProgress, queueEdge } from './offsets.ts'
export { type ResolvedOptions, resolveOptions } from './options.ts'
export { isCuredByLeader, LEADER_WITHIN_MS, patiently } from './patiently.ts'
export {
  batchAckBody,
  changeInvisibleTime,
  type Finished,
  type PoppedMessage,
  type PopTarget,
  pop,
  popLite,
  popNotification
} from './pop.ts'
export { type PullResult, pull } from './pull.ts'
export { recallMessage } from './recall.ts'
export { type ReceivedMessage, readMessages } from './received.ts'
export { Recent } from './recent.ts'
export { LEADER_ID, publishGroups, subscribeQueues } from './route.ts'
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
