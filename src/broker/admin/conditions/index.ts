export { backupAgeMs, recordBackup } from './backups.ts'
export { conditions } from './list.ts'
export { pendingUploadBytes } from './tieredStorage.ts'
export { ConditionLog, findings } from './watch.ts'
