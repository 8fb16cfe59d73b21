export { ConcurrentMode } from './concurrentMode.ts'
export { InFlight } from './inFlight.ts'
export { OrderedMode } from './orderedMode.ts'
export { pinnedPops } from './pinned.ts'
