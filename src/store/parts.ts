/** The store's formats, for `migration`, which writes RocketMQ's data in them. */

export type { Copies } from './append/append.ts'
export { BATCH_BYTES_TARGET, CommandBatch } from './append/batch.ts'
export { failureOf } from './append/failures.ts'
export { feedsLightQueues } from './light/lightQueue.ts'
export { UNIT_BYTES } from './queues/consumeQueue.ts'
export { QUEUE_FILE_NAME } from './queues/queueFiles.ts'
export { percentOf } from './repair/percent.ts'
export { encodeCommand } from './state/commandCodec.ts'
export { TIMER_TOPIC } from './state/timers.ts'
export { HALF_TOPIC } from './state/transactions.ts'
export {
  belongsToQueue,
  PAIR_END,
  placeCopies,
  propertyOf,
  StoredMessageView
} from './storedMessageView.ts'
export { lockStore } from './storeLock.ts'
export { SCHEDULE_TOPIC } from './tagsCode.ts'
