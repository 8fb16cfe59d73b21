export { CompletionService } from './completionService.ts'
