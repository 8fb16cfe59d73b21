export { assertUniqueBrokerName, listedLeaders } from './ownName.ts'
export { Placements } from './placements.ts'
export { Registration } from './registration.ts'
