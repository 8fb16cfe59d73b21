export { LongPolls } from './longPolls.ts'
export { PollQuota } from './pollRoom.ts'
