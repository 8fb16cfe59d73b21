import fs from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { nullIfMissing } from './fileProblem.ts'

/** Permissions of the group and of all others. */
const OTHERS = 0o077
/** Set where a group reads on purpose, such as on Kubernetes' volumes (`fsGroup`). */
const SETGID_BIT = 0o2000
const EVERYBODY_ELSE = 0o007

/**
 * Makes all files and directories that this process creates from now on readable by its user only,
 * also those of libraries.
 */
export function keepFilesPrivate(): void {
  process.umask(OTHERS)
}

/**
 * Removes other users' access to these entries of a directory, recursively, and to the directory
 * itself if it has no other entries. Skips a directory that is already private, because it protects
 * its contents. Also skips files owned by another user, such as a mounted volume.
 */
export async function restrictToOwner(
  directory: string,
  names: ReadonlySet<string>
): Promise<void> {
  const found = await fs.readdir(directory)
  for (const name of found) if (names.has(name)) await restrict(join(directory, name))
  if (found.every(name => names.has(name))) await restrict(directory)
}

/** Skips a file that its running owner has renamed or deleted meanwhile. */
async function restrict(path: string): Promise<void> {
  await restrictExisting(path).catch(nullIfMissing)
}

async function restrictExisting(path: string): Promise<void> {
  const info = await fs.lstat(path)
  const { mode } = info
  const excess = mode & (info.isDirectory() && (mode & SETGID_BIT) !== 0 ? EVERYBODY_ELSE : OTHERS)
  if (excess === 0 || info.isSymbolicLink()) return
  // The directory is last, so that an interrupted call is repeated at the next start.
  if (info.isDirectory())
    await Promise.all((await fs.readdir(path)).map(name => restrict(join(path, name))))
  await fs.chmod(path, mode & ~excess & 0o7777).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPERM' && error.code !== 'EROFS') throw error
  })
}
