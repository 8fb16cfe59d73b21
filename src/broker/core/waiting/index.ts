export { LongPolls } from './longPolls.ts'
export { PollRoom } from './pollRoom.ts'
