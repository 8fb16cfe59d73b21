export {
  isPreSubscribed,
  preSubscriptions,
  removePreSubscriptions
} from './awaitedTopics.ts'
export { ForbiddenReads } from './forbiddenReads.ts'
export { GroupService } from './groupService.ts'
export { liteParentOf, liteReadProblem } from './liteReads.ts'
export { isHeadInMemory, precedesTopic, recentForkOffset } from './startOffset.ts'
