export { addedTopics } from './addedTopics.ts'
export { keptBacklogs } from './keptBacklogs.ts'
export { RejectedSends } from './rejectedSends.ts'
