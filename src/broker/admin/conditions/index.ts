export { backupAgeMs, recordBackup } from './backups.ts'
export { unstoredBytes } from './tieredStorage.ts'
export { conditions } from './list.ts'
export { ConditionLog, findings } from './watch.ts'
