export { CompletionService } from './completionService.ts'
export { stepName } from './stepName.ts'
