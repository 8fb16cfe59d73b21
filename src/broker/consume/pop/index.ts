export { ConcurrentMode } from './concurrentMode.ts'
export { placeOf } from './inFlight.ts'
export { OrderedMode } from './orderedMode.ts'
