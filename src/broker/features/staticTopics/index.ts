export { forwardToGroup, forwardToOwner } from '../forwarding/forward.ts'
export {
  FORWARDED_FROM,
  ForwardDeduplicator,
  forwardedMessageOf
} from '../forwarding/lateArrivals.ts'
export { OtherGroups } from '../forwarding/otherGroups.ts'
export {
  isLogical,
  isStatic,
  mappingDetailOf,
  mappingProblem,
  mergedMapping,
  queuesUsed,
  type StaticTopic,
  writableSegmentOf
} from './mapping.ts'
export { withStaticTopics } from './offsets.ts'
export { StaticPulls } from './pulls.ts'
export { logicalResponse, type QueuePart } from './queuePart.ts'
export { logicalQueueOf, offsetSentTo, type SentTo, targetOfSend } from './sends.ts'
