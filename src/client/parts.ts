/**
 * Parts of the clients for servers that talk to brokers on behalf of others. Not part of the
 * package's interface.
 */

export {
  beginsWithWildcard,
  firstLevelOf,
  GATEWAY_HOMES,
  isTopicName,
  matches,
  mqttTopicOf,
  type Properties,
  rocketTopicOf,
  spreadOf,
  TOPIC_PROPERTIES
} from '../protocol/index.ts'
export { AnyBroker } from './admin/anyBroker.ts'
export { GatewayHome, GroupValues, type Home } from './admin/gatewayHome.ts'
export { countsOf } from './admin/jobStates.ts'
export { groupsIn } from './admin/membership.ts'
export { permissionsOf, policyProblem } from './admin/permissions.ts'
export { resendAt } from './admin/resend.ts'
export { serveOneCluster, strictnessAt } from './admin/servedCluster.ts'
export { reportsOfProcess, ServerReports } from './admin/serverReports.ts'
export * from './admin/trackedStates.ts'
export { readBody } from './cluster/bodies.ts'
export {
  isFailoverError,
  LEADER_WITHIN_MS,
  withFailoverRetries
} from './cluster/failoverRetries.ts'
export { ClientInstance, type ConsumerMembership } from './cluster/instance.ts'
export { type Backend, ITSELF, type Requester } from './cluster/requester.ts'
export { LEADER_ID, publishGroups, subscribeQueues } from './cluster/route.ts'
export { servingGroup } from './consume/callbacks.ts'
export { runningInfoBody } from './consume/runningInfo.ts'
export { nullOnCode } from './errors.ts'
export { LevelTree } from './message/levelTree.ts'
export { plainBody, type ReceivedMessage, readMessages } from './message/received.ts'
export * from './message/subscription.ts'
export { type ConsoleClientOptions, type ResolvedOptions, resolveOptions } from './options.ts'
export type { PopDelivery } from './pop/ackBatcher.ts'
export { isNotInFlight, type Lease, type LeaseHolder, PopLeases } from './pop/popLeases.ts'
export { batchAcksOf } from './read/acks.ts'
export { changeLiteSubscription } from './read/lite.ts'
export {
  commitOffset,
  offsetByTime,
  type QueueProgress,
  queryBoundaryOffset,
  queryOffset,
  queryProgress
} from './read/offsets.ts'
export {
  changeInvisibleTime,
  type PoppedMessage,
  type PopTarget,
  pop,
  popLite,
  popNotification
} from './read/pop.ts'
export {
  type PulledReader,
  type PullResult,
  pullAs,
  readCompressed,
  readReceived
} from './read/pull.ts'
export { topicDelivery } from './read/topicOrder.ts'
export { queueOfGroup } from './send/queueOfGroup.ts'
export { recallMessage } from './send/recall.ts'
export { type QueueChoice, roundRobin, Sender } from './send/sender.ts'
export type { SendParts } from './send/sendRequest.ts'
export { TtlCache } from './ttlCache.ts'
