export { type FairLimit, FairLimits, hostOf } from './fairLimit.ts'
