/**
 * The engine that all protocol gateways share. A protocol's module parses packets and calls these
 * parts:
 *
 *   to                                 use
 *   start, listen, stop                Engine; its keys extend `gatewayKeys`
 *   authorize a client                 Engine.check, GrantedPermissions for each connection
 *   limit connections, apply quotas    Engine.admission, a ClientQuota for each account
 *   make a request for a client        Engine.backend.actingFor(user)
 *   wait for the send rates            ClientQuota.sends.admit
 *   store and confirm a message        GatewayStorages.locate, GatewayStorage.send
 *   keep durable state                 GatewayStorages.home: admits, change, read
 *   share messages among consumers     Feed with a GroupOrigin; each client is a Consumer
 *   deliver all messages to a client   Feed with a ReadingOrigin
 *   read queues directly               Engine.routes.follow, a Tail for each queue
 *   stay within the memory budget      Engine.inputs, Engine.outputs, Engine.deliveries
 *   notify other gateways              Engine.notices
 *   take over from a dead gateway      Peers
 *
 * docs/internals/architecture.md has a diagram, and the steps to add a protocol.
 */
export {
  AccessCheck,
  type AccessWatcher,
  type ClientCredentials,
  GrantedPermissions
} from './access.ts'
export { Admission } from './admission.ts'
export {
  inFlightRanges,
  MESSAGES_PER_PULL,
  type OffsetRange,
  readRanges
} from './backlog/offsetRanges.ts'
export type { ClientQuota } from './clientQuota.ts'
export { sendToDeadLetters } from './deadLetters.ts'
export { Engine, type GatewayOptions, NO_HOST } from './engine.ts'
export {
  type Consumer,
  Feed,
  type FeedOptions
} from './feed.ts'
export { GroupOrigin, isPopped, type SubscriptionStart } from './groupOrigin.ts'
export { Inputs } from './memory/inputs.ts'
export { LARGE_BYTES, Outputs } from './memory/outputs.ts'
export { OwnedMemory } from './memory/ownedMemory.ts'
export { PauseCause } from './memory/pauses.ts'
export { SharedBytes } from './memory/sharedBytes.ts'
export { GatewayNotices } from './notices.ts'
export type { Item, Origin, OriginPart } from './origin.ts'
export { Peers, type Positions } from './peers.ts'
export { GatewayPops, type Member } from './pops.ts'
export { pullAgain, ReadingOrigin, Tails } from './readingOrigin.ts'
export type { StoreRejection } from './rejections.ts'
export { type Added, type FollowedTopic, Routes } from './routes.ts'
export { SessionShares } from './sessionShares.ts'
export {
  type GatewaySettings,
  gatewayKeys,
  gatewaySettingsOf,
  itemsOf,
  portKey
} from './settings.ts'
export {
  type AtomicBatch,
  type DedupMode,
  GatewayStorage,
  type LocatedMessage,
  type StoreWaiter
} from './storage.ts'
export { GatewayStorages } from './storages.ts'
export { startOffsetOf, Tail } from './tail.ts'
