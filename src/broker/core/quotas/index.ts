export { type AccountUsage, AHEAD_MS_MAX, flowOf } from './accountUsage.ts'
export { REJECTION_DELAY_MS } from './backpressure.ts'
export { DEFAULT_QUOTAS, QUOTAS } from './definitions.ts'
export {
  chargeCommand,
  commandRejection,
  meterCommand,
  metered,
  quotaResponse,
  untilReadable
} from './metering.ts'
export type { OwnedKind } from './owners.ts'
export { Quotas } from './quotas.ts'
export type { AccountStorage } from './storage.ts'
