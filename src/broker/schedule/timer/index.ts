export { recallMessage } from './recall.ts'
export { switchTimerEngine } from './switchEngine.ts'
export { TimerService } from './timerService.ts'
