/**
 * The engine below all protocols. A protocol's module parses packets and calls these parts:
 *
 *   to                                 use
 *   start, listen, stop                Engine; its file extends `gatewayForm`
 *   let a client in                    Engine.check, an AccessPass for each connection
 *   store a message, and confirm it    GatewayStorages.placeFor, GatewayStorage.send
 *   keep state that survives           GatewayStorages.home: change, read
 *   divide messages among consumers    Feed with a GroupOrigin; each client is a Consumer
 *   give a subscriber all messages     Feed with a ReadingOrigin
 *   read queues in a way of its own    Engine.routes.follow, a Tail for each queue
 *   tell other gateways                Engine.notices
 *   take over from a dead gateway      Peers
 *
 * docs/internals/architecture.md has a picture, and the steps that add a protocol.
 */
export { AccessCheck, AccessPass, type AccessWatcher, type Claimant } from './access.ts'
export { Engine, type GatewayOptions, NO_HOST } from './engine.ts'
export {
  type Consumer,
  Feed,
  type FeedOptions
} from './feed.ts'
export { GroupOrigin, isPopped, type Subscribed } from './groupOrigin.ts'
export { GatewayNotices } from './notices.ts'
export type { Item, Origin, OriginPart } from './origin.ts'
export { Peers, type Positions } from './peers.ts'
export { GatewayPops } from './pops.ts'
export { ReadingOrigin, Tails } from './readingOrigin.ts'
export { type Added, type FollowedTopic, Routes } from './routes.ts'
export { gatewayForm, parseSettings, portSetting } from './settings.ts'
export {
  GatewayStorage,
  type Identity,
  type StoredTogether,
  type StoreRefusal,
  type StoreWaiter
} from './storage.ts'
export { GatewayStorages } from './storages.ts'
export { beginOf, Tail } from './tail.ts'
