/**
 * Configuration keys and commands that 0.2.0 renamed, by their old names. An old name is an error
 * that names the new one: an ignored `historyBucket` would silently stop the uploads.
 */
const RENAMED: ReadonlyMap<string, string> = new Map([
  ['historyBucket', 'objectStoreBucket'],
  ['historyEndpoint', 'objectStoreEndpoint'],
  ['historyRegion', 'objectStoreRegion'],
  ['historyAccessKey', 'objectStoreAccessKey'],
  ['historySecretKey', 'objectStoreSecretKey'],
  ['historyEncryption', 'objectStoreEncryption'],
  ['historyKmsKeyId', 'objectStoreKmsKeyId'],
  ['historyReservedTime', 'tieredStoreFileReservedTime'],
  ['historyWhenDiskFull', 'tieredStoreDiskFullPolicy'],
  ['historyPointMinutes', 'tieredStoreRestorePointMinutes'],
  ['historyReadBytesPerSecond', 'tieredStoreReadBytesPerSecond'],
  ['historyCacheBytes', 'tieredStoreCacheBytes'],
  ['siteLeadBack', 'siteFailback']
])

/** Returns the error text for an old name; null for any other name. */
export function renamedProblem(name: string): string | null {
  const newName = RENAMED.get(name)
  return newName === undefined ? null : `${name} was renamed: use ${newName}`
}
