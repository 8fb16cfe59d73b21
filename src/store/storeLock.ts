/**
 * Allows one process at a time on a store. Node.js cannot lock files, but LevelDB does: an empty
 * database beside the store's is held open, and the system releases it when the process ends,
 * however it ends.
 */
import { join } from 'node:path'
import { Level } from 'level'
import { chownAdvice, type Disk } from '../platform/index.ts'
import { StateOpenError } from './database/keyValueStore.ts'
import { assertNoForeignFiles } from './storeOwner.ts'

export interface StoreLock {
  release(): Promise<void>
}

/**
 * Locks the store. Rejects with StateOpenError if another process holds it, or if `directory`
 * contains foreign files.
 */
export async function lockStore(disk: Disk, directory: string): Promise<StoreLock> {
  const path = join(directory, 'lock')
  await assertNoForeignFiles(disk, directory)
  await disk.makeDirectory(directory)
  for (let attempt = 0; ; attempt++) {
    const level = new Level(path)
    try {
      await level.open()
      return { release: () => level.close() }
    } catch (error) {
      const locked = (error as { cause?: { code?: string } }).cause?.code === 'LEVEL_LOCKED'
      if (locked || attempt > 0) throw lockError(directory, error)
      // The lock's database contains nothing that could be lost.
      await disk.remove(path)
    }
  }
}

/**
 * Like `lockStore`, but only creates the directory if `openState` replaces LevelDB. That store may
 * be on a simulated disk, and LevelDB would lock the same path on the real one.
 */
export async function lockRealStore(options: {
  readonly platform: { readonly disk: Disk }
  readonly directory: string
  readonly openState?: unknown
}): Promise<StoreLock | null> {
  const { platform, directory, openState } = options
  await platform.disk.makeDirectory(directory)
  return openState === undefined ? await lockStore(platform.disk, directory) : null
}

/** Explains why LevelDB did not open the lock. LevelDB reports the system error as text only. */
export function lockError(directory: string, error: unknown): StateOpenError {
  const { cause } = error as { cause?: { code?: string; message?: string } }
  const reason = cause?.message ?? String(error)
  const failure = (message: string) => new StateOpenError(message, { cause: error })
  if (cause?.code === 'LEVEL_LOCKED')
    return failure(`the store ${directory} is held by another process: is a broker running on it?`)
  if (/No space left|quota exceeded/i.test(reason))
    return failure(`the disk is full at ${directory}: free up space, then start again`)
  if (/Permission denied/i.test(reason))
    return failure(`No permission for ${directory}: ${chownAdvice(directory)}`)
  return failure(`the store ${directory} cannot be locked: ${reason}`)
}
