/** Detects directories that contain other programs' files, before anything in them is changed. */
import { join } from 'node:path'
import type { Disk } from '../platform/index.ts'
import { StateOpenError } from './database/keyValueStore.ts'

/**
 * RocketMQ's files in [storePathRootDir]: the CommitLog, that of a DLedger node, and the settings.
 */
const ROCKETMQ = /^(commitlog|dledger-.+|config|rocksdbstore)$/
/** Names that this store replaces or removes. */
const WRITTEN = ['raft', 'state', 'consumequeue', 'index', 'pages', 'lock', 'import', 'restore']
/**
 * File with the number of bytes that other files permanently use on the disk
 * (retention/diskUsage.ts).
 */
export const OTHER_FILES = 'otherFiles'
/** File that holds the state while it is uploaded to tiered storage. */
export const POINT_STATE = 'pointState'
/** All names in [storePathRootDir] that a broker writes. */
export const OWN_NAMES: ReadonlySet<string> = new Set([
  ...WRITTEN,
  OTHER_FILES,
  // Left by a process that was killed while it replaced the file.
  `${OTHER_FILES}.tmp`,
  POINT_STATE,
  'aclChanges.json',
  'auditPosition.json',
  'identity.json',
  'identity.json.tmp',
  'restoredSecrets.json',
  'slaveOffsets.json',
  'sites.json'
])

/**
 * Rejects with StateOpenError if `directory` contains files of a RocketMQ broker, or foreign files
 * under names that this store uses. Empty directories of these names are fine, because guides have
 * users create them, and so are other files.
 */
export async function assertNoForeignFiles(disk: Disk, directory: string): Promise<void> {
  if (await isOwn(disk, directory)) return
  const entries = await disk.list(directory)
  const find = async (matches: (name: string) => boolean): Promise<string | null> => {
    for (const { name, isDirectory } of entries)
      if (matches(name) && (!isDirectory || (await hasFiles(disk, join(directory, name)))))
        return name
    return null
  }
  if ((await find(name => ROCKETMQ.test(name))) !== null) {
    throw new StateOpenError(
      `${directory} contains the store of a RocketMQ broker, which is left unchanged: set another storePathRootDir. To import its messages, run "mqadmin importStore" (docs/start/migration.md)`
    )
  }
  const name = await find(name => WRITTEN.includes(name))
  if (name !== null) {
    throw new StateOpenError(
      `${join(directory, name)} was not written by LedgerMQ and is left unchanged: set another storePathRootDir`
    )
  }
}

/** Rejects with StateOpenError if `directory` already has a store of any kind. */
export async function assertNoStore(disk: Disk, directory: string): Promise<void> {
  await assertNoForeignFiles(disk, directory)
  if (await disk.exists(join(directory, 'raft')))
    throw new StateOpenError(`${directory} already contains a store: use an empty directory`)
}

/**
 * Checks for the lock, which a store creates first. RocketMQ's `lock` is a file, ours is a
 * directory.
 */
async function isOwn(disk: Disk, directory: string): Promise<boolean> {
  for (const name of ['hardstate', 'hardstate.copy'])
    if (await disk.exists(join(directory, 'raft', name))) return true
  const entries = await disk.list(directory)
  return entries.some(({ name, isDirectory }) => name === 'lock' && isDirectory)
}

async function hasFiles(disk: Disk, directory: string): Promise<boolean> {
  for (const { name, isDirectory } of await disk.list(directory))
    if (!isDirectory || (await hasFiles(disk, join(directory, name)))) return true
  return false
}
