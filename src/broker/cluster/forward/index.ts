export { Forwarder } from './forwarder.ts'
export { MemberHandshakes } from './memberHandshakes.ts'
