export { keyHandlers } from './admin.ts'
export { KeyedService } from './keyedService.ts'
export { acknowledge, pause, renew } from './operations.ts'
export { keyProgress, STUCK_STATES } from './progress.ts'
