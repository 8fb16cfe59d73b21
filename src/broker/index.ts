export { Broker } from './broker.ts'
export {
  ConfigForbiddenError,
  type ConfigKey,
  type ConfigUpdate,
  type ConfigValues,
  configKeys,
  IMPORTANT_KEYS,
  keySpec,
  LiveConfig,
  type Settings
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
export { type BrokerOptions, openBroker } from './open.ts'
export { answerProbe } from './probes.ts'
