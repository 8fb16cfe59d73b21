export { DrainService } from './drainService.ts'
export { movedMessages } from './movedMessages.ts'
export { pendingSteps } from './pendingSteps.ts'
