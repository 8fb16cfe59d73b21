export { pinnedLastValues } from '../../features/sending/compaction/lastValues.ts'
export { RelocationService } from './relocationService.ts'
