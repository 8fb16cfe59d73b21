export type { Fault, LogInspection, SegmentReport } from '../raft/index.ts'
export {
  APPEND_TIMEOUT_MS,
  APPEND_TIMEOUT_MS_MAX,
  type AppendFailure,
  type AppendRejection,
  type AppendWaiter,
  type BatchAppendWaiter,
  type Copies,
  PENDING_SENDS_MAX
} from './append/append.ts'
export { StoreError } from './append/failures.ts'
export { TOPIC_NAME_BYTES_MAX } from './append/messageChecks.ts'
export type { OffsetCommitOptions } from './append/offsetCommits.ts'
export { LAST_BACKUP } from './append/topicChanges.ts'
export type { Applied, Interest } from './applied.ts'
export type { BackupSource } from './backup/backupCopy.ts'
export { type BackupTarget, folderTarget } from './backup/backupTarget.ts'
export { type BackupValues, readBackupValues } from './backup/backupValues.ts'
export { planBackupRestore, restoreBackup } from './backup/restoreBackup.ts'
export { type BackupOptions, takeBackup } from './backup/takeBackup.ts'
export {
  BACKUP_SECRETS,
  ENCRYPTED_PREFIX,
  isRedacted,
  redactRange,
  SECRET_NAMESPACES
} from './checkpoint/redaction.ts'
export { PUT_LATENCY_BUCKETS } from './counters.ts'
export {
  type KeyValueChange,
  type KeyValueStore,
  StateOpenError
} from './database/keyValueStore.ts'
export { EPOCH_OFFSET_MAX, type Epoch, nextEpoch } from './epochs/epochs.ts'
export { hasTombstoneMark, type LastRef } from './features/compaction/compactedTable.ts'
export { deletedKey } from './features/compaction/lastMessages.ts'
export {
  CACHED_KEY_BYTES,
  CACHED_KEYS_MIN,
  failureBytes,
  firstUnackedPosition,
  type KeyedChange,
  type KeyedProgress,
  RETRY_QUEUE_ID,
  SHORT_REASON,
  unackedCount
} from './features/keyed/keyed.ts'
export { KeyRecords, type KeyRecordsView } from './features/keyed/keyRecords.ts'
export type { KeyMessage, KeyOut, KeyState } from './features/keyed/keyState.ts'
export { PackedRows } from './features/keyed/packedRows.ts'
export { STRANDED } from './features/keyed/stranded.ts'
export { HashSlots } from './features/lite/hashSlots.ts'
export type { TakenOver } from './features/lite/lightChanges.ts'
export type { LightQueue } from './features/lite/lightQueue.ts'
export { hasClients, LIGHT_BYTES } from './features/lite/lightTable.ts'
export type { LeaseHolder, PopCheckpoint } from './features/pop/pop.ts'
export {
  failedMessageOf,
  type LightPopBatches,
  orderUnblockAtMs,
  type PopOrder
} from './features/pop/popOrders.ts'
export {
  type JobDestination,
  POP_MESSAGES_MAX,
  type PopAck,
  type PopChange,
  type PopCheckpointRef,
  type PopQueueRef,
  type ReturnedJob
} from './features/pop/popTypes.ts'
export { popQueueName } from './features/pop/queueName.ts'
export { bindSendId } from './features/sendIds/sendIds.ts'
export { findTimers } from './features/timers/findTimers.ts'
export { compareTimers, type TimerRef } from './features/timers/timers.ts'
export type { UnresolvedTransaction } from './features/transactions/transactions.ts'
export { EVERY_RETRY } from './keys/origin.ts'
export { LockTable } from './locks/locks.ts'
export { bytesOfLock } from './locks/table.ts'
export type { MessageInput } from './messageInput.ts'
export { bytesOfGroup, liteParentOf } from './metadata/groups.ts'
export { LIGHT_QUEUES, MOVING_LEVEL } from './metadata/moved.ts'
export { bytesOfOffsets, offsetsKey } from './metadata/offsets.ts'
export { bytesOfTopic, isStatic, type StaticTopic } from './metadata/topics.ts'
export { upgradeFilterHistory, upgradeWays } from './migrations/consumption.ts'
export { upgradeCutover, upgradeRecurringJob } from './migrations/records.ts'
export { type CheckPart, checkStore, type StoreReport } from './offline/checkStore.ts'
export { rebuildStore } from './offline/rebuildStore.ts'
export {
  planRestore,
  promoteSlave,
  type RestorePlan,
  restoreGroup
} from './offline/restoreGroup.ts'
export { openStore } from './openStore.ts'
export type { StoreOptions, StoreSettings } from './options.ts'
export { CLUSTER, type Meter, mandatory, type Party, type Payer } from './payer.ts'
export type { Arrival } from './queues/arrival.ts'
export type { QueueUnit } from './queues/consumeQueue.ts'
export type { BucketWait } from './read/bucketWait.ts'
export { DeliveryPool, LARGE_MESSAGE_BYTES } from './read/deliveryPools.ts'
export { forkedMessages } from './read/forkedMessages.ts'
export type { KeyQuery } from './read/lookups.ts'
export { PRELOAD_MESSAGES, type TimePrecision } from './read/lookups.ts'
export {
  FILTER_WORK_MAX,
  type MessageFilter,
  type PullRequest,
  type PullResult,
  PullStatus,
  passesFilter,
  REPAIR_TIMEOUT_MS
} from './read/pull.ts'
export { NOT_INDEXED } from './read/readableQueues.ts'
export { queryByTag } from './read/tagQuery.ts'
export { NO_BUCKET } from './read/wholeLog.ts'
export { HASH_ROUND, type StateHash, verdictOf } from './repair/stateHash.ts'
export type { RejectingDebt } from './retention/backlogReport.ts'
export type { Debt, DebtKind } from './retention/debts.ts'
export { type LogPin, logPinsOf, pinCommand } from './retention/logPins.ts'
export { dropIfHidden, LOSS_CAUSES, type Loss, type LossCause } from './retention/losses.ts'
export type { RetentionSettings } from './retention/retention.ts'
export type { TopicFacts } from './retention/survey.ts'
export type { OtherReader } from './state/activity.ts'
export { QuotaUsage, type QuotaUsageView } from './state/quotaUsage.ts'
export { COPY_BYTES, lastCopy, relocatedCopy } from './state/relocated.ts'
export type {
  CommandResult,
  ConsumerOffset,
  GroupQueue,
  GroupSettings,
  QueueRef,
  TopicSettings
} from './state/types.ts'
export { hiddenReason, type Subject, subjectIn, subjectOf } from './state/visibility.ts'
export type { Store, WritableStore } from './store.ts'
export { MARKERS_TOPIC, StoredMessageView } from './storedMessageView.ts'
export { assertNoForeignFiles, assertNoStore, OWN_NAMES as storeNames } from './storeOwner.ts'
export type { Command } from './tables/commands.ts'
export type { SendPosition } from './tables/sendIdCodec.ts'
export { MissingFeatureError, type StoreTables } from './tables/tables.ts'
export type { OpenTieredStore } from './tieredService.ts'
export { byteString, isOnDisk, type ValuePage } from './values/diskValues.ts'
export { LITE_STARTS } from './values/liteStarts.ts'
export { CANCELLED, COMPLETED, cancelledOf, completedOf } from './values/marks.ts'
export { REQUEST_MODES, type RequestMode } from './values/requestModes.ts'
export { SKIPPED_RANGES, type Skip, type SkippedRange } from './values/skippedRanges.ts'
export {
  FLAG_VALUES,
  isApplied,
  jsonValues,
  NUMBER_VALUES,
  numberLists,
  type PutValue,
  TEXT_VALUES,
  ValueMap
} from './values/valueMap.ts'
