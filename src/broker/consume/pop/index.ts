export { placeOf } from './inFlight.ts'
export { PopService } from './popService.ts'
