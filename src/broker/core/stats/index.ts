export { BrokerStats, StatName } from './brokerStats.ts'
export type { Histogram } from './histogram.ts'
export { RuntimeRates } from './rates.ts'
export { storedBytes } from './storedBytes.ts'
