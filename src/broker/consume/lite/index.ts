export { liteGroupOf } from './liteGroup.ts'
export { LiteService } from './liteService.ts'
export { cloneLite } from './progress.ts'
