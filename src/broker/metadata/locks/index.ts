export { lockHandlers } from './lockQueues.ts'
