export { handleProbe } from './admin/probes.ts'
export { Broker } from './broker.ts'
export { relayKeysOf } from './cluster/forward/index.ts'
export {
  configKeys,
  IMPORTANT_KEYS,
  keySpec,
  LiveConfig,
  type Settings,
  shownValue,
  UNROUTABLE_HOST
} from './config/index.ts'
export type { Caller, Handler } from './core/handler.ts'
export type { LeaderTerm } from './core/leaderTerm.ts'
export { ensureKeys, memberKeyOf } from './core/members/keys.ts'
export { storedMessages } from './core/storedMessages.ts'
export { userCommands } from './features/accounts/auth/index.ts'
export {
  BACKUP_NAMESPACES,
  openBackupSecrets,
  writeRestoredSecrets
} from './features/accounts/backups/index.ts'
export { jobCount } from './features/cron/jobTable.ts'
export type { CopyStatus, MemberQuery, StepResult } from './features/migration/copiedMaster.ts'
export * from './features/migration/migration.ts'
export {
  MigrationValue,
  type RollbackState,
  rollbackOf
} from './features/migration/migrationState.ts'
export { recordRestore } from './features/sites/index.ts'
export { recallHandle } from './features/timers/recallHandle.ts'
export { type BrokerOptions, openBroker } from './open.ts'
export { openCoreBroker } from './openCore.ts'
