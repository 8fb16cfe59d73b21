export {
  AccessCheck,
  AccessPass,
  type AccessWatcher,
  type Claimant,
  type RequiredPermission
} from './access.ts'
export { gatewayBackend } from './backend.ts'
export { GatewayMessages } from './messages.ts'
export { GatewayNotices } from './notices.ts'
export { GatewayPops } from './pops.ts'
export {
  GatewayStorage,
  type Identity,
  type Refusal,
  type StoredTogether,
  type StoreWaiter
} from './storage.ts'
export { GatewayStorages } from './storages.ts'
export { READING_GROUP, TailReader, Tails } from './tail.ts'
