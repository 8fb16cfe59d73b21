export { Placements } from '../../features/clusterMetadata/placements.ts'
export { assertUniqueBrokerName, listedLeaders } from './ownName.ts'
export { Registration } from './registration.ts'
