export { Forwarder } from './forwarder.ts'
export { Introductions } from './introductions.ts'
