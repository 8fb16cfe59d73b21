export { backupAgeMs, recordBackup } from './backups.ts'
export { type Condition, conditions } from './list.ts'
export { ConditionLog, type Finding, findings } from './watch.ts'
