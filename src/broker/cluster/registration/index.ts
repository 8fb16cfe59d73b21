export { listedLeaders, mustHaveOwnName } from './ownName.ts'
export { Registration } from './registration.ts'
