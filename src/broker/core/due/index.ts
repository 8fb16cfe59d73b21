export { DueAlarm } from './alarm.ts'
export {
  deliveryAt,
  hasEndedEarly,
  hostBits,
  readWaiting,
  stillWaiting,
  storedAgain,
  waitingByTime,
  withoutLevelTime
} from './delivery.ts'
export { DueQueue } from './dueQueue.ts'
export { AT_ONCE, type DueJob, DueWork, NEVER, RETRY_MS } from './dueWork.ts'
export { PromiseWaiter } from './promiseWaiter.ts'
export { leadershipOf, type Mark, storeOnce } from './storeOnce.ts'
