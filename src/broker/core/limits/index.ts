export { type FairLimit, FairLimits, hostOf, type OwnersView } from './fairLimit.ts'
