export { pinnedLastValues } from './lastValues.ts'
export { RelocationService } from './relocationService.ts'
