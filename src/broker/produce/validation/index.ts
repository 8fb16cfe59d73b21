export { compactedBytesFree, compactedBytesMax } from './compaction.ts'
export { LmqNamer } from './lightQueues.ts'
export { isForwardable } from './messageType.ts'
export { encodePair, PropertyScan } from './propertyScan.ts'
export { BUSY, FENCED, forbidden, ILLEGAL, type SendRejection } from './rejection.ts'
export { forwardRejection } from './steering.ts'
export {
  AT_ONCE,
  IN_BATCH,
  IN_CHOSEN_QUEUE,
  type NewTopic,
  noTopic,
  SENT,
  SendValidator
} from './validator.ts'
