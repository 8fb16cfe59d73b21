export { forwardToGroup, forwardToOwner } from '../forwarding/forward.ts'
export {
  FORWARDED_FROM,
  ForwardDeduplicator,
  forwardedMessageOf
} from '../forwarding/lateArrivals.ts'
export { OtherGroups } from '../forwarding/otherGroups.ts'
export { logicalQueueOf, offsetSentTo, type SentTo, targetOfSend } from './sends.ts'
