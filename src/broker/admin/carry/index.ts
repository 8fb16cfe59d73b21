export { RelocationService } from './carryService.ts'
export { pinnedLastValues } from './lastValues.ts'
