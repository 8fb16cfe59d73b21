export { CarryService } from './carryService.ts'
export { pinnedLastValues } from './lastValues.ts'
