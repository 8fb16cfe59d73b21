export { ChangedSettings } from './changedSettings.ts'
export { ConfigFileError } from './configFile.ts'
export { IMPORTANT_KEYS } from './importantKeys.ts'
export {
  ConfigForbiddenError,
  type ConfigUpdate,
  LiveConfig,
  shownValue
} from './liveConfig.ts'
export { reportOversized } from './memoryDefaults.ts'
export { followerBrokerId, freeBrokerId, parsePeers } from './peers.ts'
export { keyWarnings, nearestKey, reportKeys, reportWithoutEffect } from './report.ts'
export { type Settings, UNROUTABLE_HOST } from './settings.ts'
export { settingDifferences } from './shared.ts'
export { configKeys, isClusterKey, keySpec, needsSuperUser } from './table.ts'
