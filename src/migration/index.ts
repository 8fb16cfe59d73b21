export { exportStore } from './files/exportStore.ts'
export {
  type ImportPart,
  type ImportPlan,
  importStore,
  planImport
} from './files/importStore.ts'
export { openMigration } from './live/liveMigration.ts'
export { RemoteBroker } from './live/remoteBroker.ts'
