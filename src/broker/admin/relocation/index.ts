export { RelocationService } from './relocationService.ts'
export { pinnedLastValues } from './lastValues.ts'
