export {
  isPreSubscribed,
  preSubscriptions,
  removePreSubscriptions
} from './awaitedTopics.ts'
export { ForbiddenReads } from './forbiddenReads.ts'
export { GroupService } from './groupService.ts'
export { isHeadInMemory, precedesTopic, recentForkOffset } from './startOffset.ts'
