export { handleProbe } from './admin/probes.ts'
export { Broker } from './broker.ts'
export type { ClusterContext } from './cluster/context.ts'
export type { CopyStatus, MemberQuery, StepResult } from './cluster/copiedMaster.ts'
export { relayKeysOf } from './cluster/forward/index.ts'
export * from './cluster/migration.ts'
export { recordRestore } from './cluster/sites/index.ts'
export {
  configKeys,
  IMPORTANT_KEYS,
  keySpec,
  LiveConfig,
  type Settings,
  shownValue
} from './config/index.ts'
export { storedMessages } from './core/drain.ts'
export type { Caller, Handler } from './core/handler.ts'
export type { LeaderTerm } from './core/leaderTerm.ts'
export { ensureKeys, memberKeyOf } from './core/members/keys.ts'
export { MigrationValue, type RollbackState, rollbackOf } from './core/migrationState.ts'
export { type BrokerOptions, openBroker } from './open.ts'
export { recallHandle } from './produce/validation/recallHandle.ts'
export { jobCount } from './schedule/cron/jobTable.ts'
export { userCommands } from './security/auth/index.ts'
