export { awaitedTopics, awaitTopics, isAwaited, removeAwaited } from './awaitedTopics.ts'
export { ForbiddenReads } from './forbiddenReads.ts'
export { GroupService } from './groupService.ts'
export { isYoungQueue, precedesTopic, recentForkOffset } from './startOffset.ts'
