export { LateArrivals, lateArrivalOf } from './lateArrivals.ts'
export {
  isLogical,
  isStatic,
  leaderOfNamed,
  mappingDetailOf,
  mappingProblem,
  mergedMapping,
  queuesUsed,
  type StaticTopic
} from './mapping.ts'
export { overLogicalQueues } from './offsets.ts'
export { OtherGroups } from './otherGroups.ts'
export { StaticPulls } from './pulls.ts'
export { logicalResponse, type QueuePart } from './queuePart.ts'
export { logicalQueueOf, offsetSentTo, type SentTo, targetOfSend } from './sends.ts'
