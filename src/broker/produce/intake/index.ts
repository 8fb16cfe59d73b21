export { compactedBytesFree, compactedBytesMax } from './compaction.ts'
export {
  AT_ONCE,
  IN_BATCH,
  IN_CHOSEN_QUEUE,
  Intake,
  type NewTopic,
  noTopic,
  SENT
} from './intake.ts'
export { LMQ_DISABLED, LmqNamer } from './lightQueues.ts'
export { encodePair, PropertyScan } from './propertyScan.ts'
export { BUSY, forbidden, ILLEGAL, type SendRejection } from './rejection.ts'
