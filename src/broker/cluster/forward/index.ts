export { Forwarder, type RunLocally } from './forwarder.ts'
export { MemberHandshakes, relayKeysOf } from './memberHandshakes.ts'
