export { pinnedLastValues } from '../../features/compaction/lastValues.ts'
export { DeadLetterKeeper, keptDeadLetters } from './deadLetters.ts'
export { RelocationService } from './relocationService.ts'
