export { forwardRejection } from '../../features/accounts/steering.ts'
export { compactedBytesFree, compactedBytesMax } from '../../features/compaction/compaction.ts'
export { LmqNamer } from '../../features/lite/lightQueues.ts'
export { isForwardable } from './messageType.ts'
export { encodePair, PropertyScan } from './propertyScan.ts'
export { BUSY, FENCED, forbidden, ILLEGAL, type SendRejection } from './rejection.ts'
export {
  AT_ONCE,
  IN_BATCH,
  IN_CHOSEN_QUEUE,
  type NewTopic,
  noTopic,
  SENT,
  SendValidator
} from './validator.ts'
