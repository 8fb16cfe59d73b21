export { placeOf } from './inFlight.ts'
export { PopService } from '../delivery/popService.ts'
