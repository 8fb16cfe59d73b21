/**
 * The store's formats, for `migration`, which writes RocketMQ's data in them, and for `tiered`,
 * which copies the log and builds queues from the copy.
 */

export type { Copies } from './append/append.ts'
export { BATCH_BYTES_TARGET, CommandBatch } from './append/batch.ts'
export { failureOf } from './append/failures.ts'
export type { OlderRange } from './backfill/olderMessages.ts'
export {
  type BackupPoint,
  catalogName,
  encodeCatalog,
  logPart,
  MOVED_FOLDER,
  movedPart,
  nameOf,
  numbersOf,
  PART_BYTES,
  readCatalog,
  SORTED_FOLDER,
  type StoredFile,
  type StoredPart,
  statePart,
  withAttempt
} from './backup/backupFiles.ts'
export {
  publishPoint,
  readIfIntact,
  readLatest,
  readManifest,
  readPoints
} from './backup/backupPoints.ts'
export { copyMovedFile } from './backup/movedParts.ts'
export * from './backup/sortedWindow.ts'
export * from './backup/verify.ts'
export { redactEntry } from './checkpoint/redaction.ts'
export { isEpochOffset } from './epochs/epochs.ts'
export { feedsLightQueues } from './features/lite/lightQueue.ts'
export type {
  StoredSegment,
  TieredChange,
  TieredHead,
  TieredPoint,
  TieredView
} from './features/tiered/tiered.ts'
export { TIMER_TOPIC } from './features/timers/timers.ts'
export { topicSeed } from './keyHash.ts'
export { addKeys, type KeySink } from './keys/keySink.ts'
export { rangeAt, type SegmentRange } from './metadata/moved.ts'
export { movedFileName } from './moved/movedFile.ts'
export { MovedSource } from './moved/movedSource.ts'
export { type ConsumeQueue, UNIT_BYTES } from './queues/consumeQueue.ts'
export { QUEUE_FILE_NAME } from './queues/queueFiles.ts'
export type { BucketReader } from './read/wholeLog.ts'
export { scanMessages, visitMessages } from './repair/logScan.ts'
export { percentOf } from './repair/percent.ts'
export { RetryingTask } from './retryingTask.ts'
export * from './sorted/cachedMessages.ts'
export * from './sorted/directory.ts'
export { Pieces } from './sorted/pieces.ts'
export {
  belongsToQueue,
  isMarkersTopic,
  PAIR_END,
  propertyOf,
  StoredMessageView,
  stampCopies
} from './storedMessageView.ts'
export { lockStore } from './storeLock.ts'
export { POINT_STATE } from './storeOwner.ts'
export { decodeCommands, encodeCommand } from './tables/commandCodec.ts'
export { SCHEDULE_TOPIC, tagsHash } from './tagsCode.ts'
export type { RequestCounts, TieredHost, TrimVerdict, TrimVerifier } from './tieredService.ts'
