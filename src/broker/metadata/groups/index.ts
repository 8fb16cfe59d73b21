export { liteParentOf, liteReadProblem } from '../../features/lite/liteReads.ts'
export {
  keysOf,
  leasedGroups,
  mayHaveRun,
  recordRedelivery,
  unfinishedOffset
} from '../../features/pop/leasedGroups.ts'
export {
  ackCommands,
  countSkipped,
  endLeasing,
  type OffsetMove,
  recordSkips,
  removeDeliveryRecords,
  SKIPPED_BY_FILTER,
  skipOf,
  withRecordedMove
} from '../../features/pop/skippedOffsets.ts'
export { ABORTED, abortFailure, abortsOf } from '../../features/workers/abortedJobs.ts'
export {
  isPreSubscribed,
  preSubscriptions,
  removePreSubscriptions
} from './awaitedTopics.ts'
export { ForbiddenReads } from './forbiddenReads.ts'
export { GroupActivity } from './groupActivity.ts'
export { GroupService } from './groupService.ts'
export { ADDED_TOPICS, isHeadInMemory, precedesTopic } from './startOffset.ts'
export { isDefault, newGroup } from './unusedGroups.ts'
