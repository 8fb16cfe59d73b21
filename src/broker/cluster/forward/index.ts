export { Forwarder } from './forwarder.ts'
export { MemberHandshakes } from './introductions.ts'
