export { handleProbe } from './admin/probes.ts'
export { Broker } from './broker.ts'
export { relayKeysOf } from './cluster/forward/index.ts'
export {
  ChangedSettings,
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
export { readKeyFile } from './core/secrets/index.ts'
export { storedMessages } from './core/storedMessages.ts'
export { userCommands } from './features/access/accounts/auth/index.ts'
export {
  BACKUP_NAMESPACES,
  openBackupSecrets,
  writeRestoredSecrets
} from './features/access/accounts/backups/index.ts'
export type {
  CopyStatus,
  MemberQuery,
  StepResult
} from './features/cluster/migration/copiedMaster.ts'
export * from './features/cluster/migration/migration.ts'
export {
  MigrationValue,
  type RollbackState,
  rollbackOf
} from './features/cluster/migration/migrationState.ts'
export { recordRestore } from './features/cluster/sites/index.ts'
export { jobCount } from './features/sending/cron/jobTable.ts'
export type { MigrationContext } from './features.ts'
export { type BrokerOptions, openBroker } from './open.ts'
export { openCoreBroker } from './openCore.ts'
