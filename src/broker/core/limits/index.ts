export { type FairLimit, FairLimits, hostOf, type OwnersView } from './fairLimit.ts'
export { NEARLY_FULL_FRACTION, OWNER_FACTOR, STATE_FULL, StateMemory } from './stateMemory.ts'
