export { Identity, OUTDATED_ROUTES_MS } from './identity.ts'
export { assertUniqueBrokerName, listedLeaders, statusOfNamesake } from './ownName.ts'
export { Registration } from './registration.ts'
export { otherGroups, recordedGroups } from './storedGroups.ts'
