export type { Fault, LogInspection, SegmentReport } from '../raft/index.ts'
export type { Copies } from './append/append.ts'
export {
  APPEND_TIMEOUT_MS,
  APPEND_TIMEOUT_MS_MAX,
  type AppendFailure,
  type AppendRejection,
  type AppendWaiter,
  type BatchAppendWaiter,
  PENDING_SENDS_MAX
} from './append/append.ts'
export { StoreError } from './append/failures.ts'
export { TOPIC_NAME_BYTES_MAX } from './append/messageChecks.ts'
export type { OffsetCommitOptions } from './append/offsetCommits.ts'
export { bindSendId, type SendPosition } from './append/sendIds.ts'
export { LAST_BACKUP } from './append/topicChanges.ts'
export type { Applied } from './applied.ts'
export type { BackupSource } from './backup/backupCopy.ts'
export { type BackupTarget, folderTarget } from './backup/backupTarget.ts'
export {
  type BackupPlan,
  planBackupRestore,
  restoreBackup
} from './backup/restoreBackup.ts'
export { type BackupOptions, takeBackup } from './backup/takeBackup.ts'
export { hasTombstoneMark, type LastRef } from './compacted/compactedTable.ts'
export { PUT_LATENCY_BUCKETS } from './counters.ts'
export {
  type KeyValueChange,
  type KeyValueStore,
  StateOpenError
} from './database/keyValueStore.ts'
export { EPOCH_OFFSET_MAX, nextEpoch } from './epochs/epochs.ts'
export { offsetOfQueue } from './epochs/topicEpochs.ts'
export { type GatedFeature, UpgradeRequiredError } from './featureLevel.ts'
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
} from './keyed/keyed.ts'
export { KeyRecords, type KeyRecordsView } from './keyed/keyRecords.ts'
export type { KeyMessage, KeyOut, KeyState } from './keyed/keyState.ts'
export { PackedRows } from './keyed/packedRows.ts'
export { STRANDED } from './keyed/stranded.ts'
export { EVERY_MESSAGE_KEY } from './keys/origin.ts'
export { HashSlots } from './light/hashSlots.ts'
export type { TakenOver } from './light/lightChanges.ts'
export type { LightQueue } from './light/lightQueue.ts'
export { hasClients, LIGHT_BYTES } from './light/lightTable.ts'
export { LockTable } from './locks/locks.ts'
export { bytesOfLock } from './locks/table.ts'
export type { MessageInput } from './messageInput.ts'
export { bytesOfGroup } from './metadata/groups.ts'
export { bytesOfOffsets, offsetsKey } from './metadata/offsets.ts'
export { bytesOfTopic } from './metadata/topics.ts'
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
export type { LeaseHolder, PopCheckpoint } from './pop/pop.ts'
export {
  failedMessageOf,
  type LightPopBatches,
  orderUnblockAtMs
} from './pop/popOrders.ts'
export {
  type JobDestination,
  POP_MESSAGES_MAX,
  type PopAck,
  type PopChange,
  type PopCheckpointRef,
  type PopQueueRef
} from './pop/popTypes.ts'
export { popQueueName } from './pop/queueName.ts'
export type { Arrival } from './queues/arrival.ts'
export type { QueueUnit } from './queues/consumeQueue.ts'
export type { BucketWait } from './read/bucketWait.ts'
export { DeliveryPool, LARGE_MESSAGE_BYTES } from './read/deliveryPools.ts'
export { findTimers } from './read/findTimers.ts'
export { forkedMessages } from './read/forkedMessages.ts'
export { deletedKey } from './read/lastMessages.ts'
export { PRELOAD_MESSAGES } from './read/lookups.ts'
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
export type { TimePrecision } from './read/tieredTimes.ts'
export { NO_BUCKET } from './read/wholeLog.ts'
export { HASH_ROUND, type StateHash, verdictOf } from './repair/stateHash.ts'
export { holdCommand, holdsOf, type LogHold } from './retention/holds.ts'
export { dropIfHidden, LOSS_CAUSES, type Loss, type LossCause } from './retention/losses.ts'
export type { OpenTieredStore } from './retention/tieredService.ts'
export { QuotaUsage, type QuotaUsageView } from './state/quotaUsage.ts'
export { COPY_BYTES, lastCopy, relocatedCopy } from './state/relocated.ts'
export type {
  CommandResult,
  ConsumerOffset,
  GroupSettings,
  QueueRef,
  TopicSettings
} from './state/types.ts'
export { hiddenReason, type Subject, subjectIn, subjectOf } from './state/visibility.ts'
export type { Store, WritableStore } from './store.ts'
export { MARKERS_TOPIC, StoredMessageView } from './storedMessageView.ts'
export { assertNoForeignFiles, assertNoStore, OWN_NAMES as storeNames } from './storeOwner.ts'
export type { Command } from './tables/commands.ts'
export type { StoreTables } from './tables/tables.ts'
export { compareTimers, type TimerRef } from './timers/timers.ts'
export type { UnresolvedTransaction } from './transactions/transactions.ts'
export { byteString, isOnDisk, type ValuePage } from './values/diskValues.ts'
export { LITE_STARTS } from './values/liteStarts.ts'
export { CANCELLED, COMPLETED, cancelledOf, completedOf } from './values/marks.ts'
export { REQUEST_MODES, type RequestMode } from './values/requestModes.ts'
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
