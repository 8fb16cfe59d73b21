export { KeyedMode } from './keyedMode.ts'
export { RETRY_QUEUE_ID } from './topicLog.ts'
