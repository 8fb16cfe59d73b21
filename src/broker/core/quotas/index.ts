export { type AccountUsage, REJECTION_DELAY_MS } from './accountUsage.ts'
export { DEFAULT_QUOTAS, QUOTAS } from './definitions.ts'
export { metered, quotaResponse, untilReadable } from './metering.ts'
export { Quotas } from './quotas.ts'
