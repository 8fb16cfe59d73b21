export {
  isPreSubscribed,
  preSubscriptions,
  removePreSubscriptions
} from './awaitedTopics.ts'
export { ForbiddenReads } from './forbiddenReads.ts'
export { GroupActivity, HEARTBEATS_WITHIN_MS, retentionMsOf } from './groupActivity.ts'
export { GroupService } from './groupService.ts'
export { ADDED_TOPICS, countSkipped, isHeadInMemory, precedesTopic } from './startOffset.ts'
export { isDefault, newGroup } from './unusedGroups.ts'
