import type { Stats } from 'node:fs'
import fs from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import process from 'node:process'

const ROOT = 0

/**
 * Runs `work`. If this process runs as root, everything that root owns in `directory` is then
 * chowned to the directory's owner, even if `work` fails; otherwise a service could not open it.
 * With `isNew`, a missing or root-owned directory is assigned to the owner of the nearest existing
 * parent.
 */
export async function keepingOwner<T>(
  directory: string,
  isNew: boolean,
  work: () => Promise<T>
): Promise<T> {
  if (process.getuid?.() !== ROOT) return await work()
  let top = resolve(directory)
  let owner = await ownerOf(top)
  if (isNew && (owner === null || owner.uid === ROOT)) {
    owner = await ownerOf(dirname(top))
    while (owner === null && top !== dirname(top)) {
      top = dirname(top)
      owner = await ownerOf(dirname(top))
    }
  }
  try {
    return await work()
  } finally {
    // The directory itself may be a link; links in it are not followed.
    const real = await fs.realpath(top).catch(() => null)
    if (owner !== null && owner.uid !== ROOT && real !== null) await chownTree(real, owner)
  }
}

/** Returns advice, without a final period, for a store that this process may not open. */
export function chownAdvice(directory: string): string {
  const user = `${process.getuid?.() ?? 'USER'}:${process.getgid?.() ?? 'GROUP'}`
  return `make this user the owner of the store. As root, run "mkdir -p ${directory} && chown -R ${user} ${directory}"`
}

function ownerOf(path: string): Promise<Stats | null> {
  return fs.stat(path).catch(() => null)
}

async function chownTree(path: string, owner: Stats): Promise<void> {
  const info = await fs.lstat(path).catch(() => null)
  if (info === null) return
  if (info.isDirectory())
    for (const name of await fs.readdir(path))
      if (name !== 'lost+found') await chownTree(join(path, name), owner)
  // A file with a second hard link may be a system file.
  if (info.uid === ROOT && (info.isDirectory() || info.nlink === 1))
    await fs.lchown(path, owner.uid, owner.gid)
}
