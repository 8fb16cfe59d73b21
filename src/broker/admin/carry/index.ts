export { CarryService } from './carryService.ts'
