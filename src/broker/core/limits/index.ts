export { type FairLimit, FairLimits, hostOf, type OwnersView } from './fairLimit.ts'
export { OWNER_FACTOR, STATE_FULL, StateMemory } from './stateMemory.ts'
