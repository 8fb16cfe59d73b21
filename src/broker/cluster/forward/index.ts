export { Forwarder } from './forwarder.ts'
export { MemberHandshakes, relayKeysOf } from './memberHandshakes.ts'
