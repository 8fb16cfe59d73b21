export { LongPolls } from './longPolls.ts'
export { PollQuota } from './pollQuota.ts'
