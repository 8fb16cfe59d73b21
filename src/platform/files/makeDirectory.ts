import fs from 'node:fs'
import { dirname } from 'node:path'

/**
 * Creates a directory and its parents, unless they exist. Rejects with the system error. Node.js'
 * own `recursive` hides EROFS behind ENOENT, and has no bound on its attempts.
 */
export async function makeDirectory(path: string): Promise<void> {
  try {
    await makeOne(path)
  } catch (error) {
    const parent = dirname(path)
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || parent === path) throw error
    await makeDirectory(parent)
    await makeOne(path)
  }
}

async function makeOne(path: string): Promise<void> {
  try {
    await fs.promises.mkdir(path)
  } catch (error) {
    // Some systems report EROFS or EACCES for a directory that exists.
    const there = await fs.promises.stat(path).catch(() => null)
    if (!there?.isDirectory()) throw error
  }
}

/** As `makeDirectory`, but synchronous. Throws the system error. */
export function makeDirectoryNow(path: string): void {
  if (fs.existsSync(path)) return
  const parent = dirname(path)
  if (parent !== path) makeDirectoryNow(parent)
  fs.mkdirSync(path)
}
