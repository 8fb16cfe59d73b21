export { Broker } from './broker.ts'
export {
  configKeys,
  IMPORTANT_KEYS,
  LiveConfig,
  type Settings,
  shownValue
} from './config/index.ts'
export type {
  BrokerContext,
  Caller,
  CopyStatus,
  Handler,
  TakeOverAnswer
} from './dispatch/index.ts'
export { leadershipOf } from './due/index.ts'
export { memberKeyOf } from './forward/index.ts'
export { collectMetrics } from './metrics/index.ts'
export { type Migration, MigrationValue, type OpenMigration, type Submit } from './migration.ts'
export { openBroker } from './open.ts'
export { answerProbe } from './probes.ts'
export { noteRestore } from './sites/index.ts'
