export { assertUniqueBrokerName, listedLeaders } from './ownName.ts'
export { Registration } from './registration.ts'
