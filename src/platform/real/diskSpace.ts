import fs from 'node:fs'
import { promisify } from 'node:util'
import type { DiskSpace } from '../disk.ts'
import { linuxFunction } from '../process/systemFunction.ts'

/** Size of Linux's `struct statfs`, and the index of its `f_frsize`, in 64-bit words. */
const STATFS_WORDS = 15
const FRAGMENT_SIZE = 9

interface Statfs {
  async(path: string, to: BigUint64Array, done: (error: unknown, result: number) => void): void
}

let statfs: Promise<Statfs | null> | undefined

/** Implements `Disk.space`. */
export async function diskSpace(path: string): Promise<DiskSpace> {
  const stats: fs.StatsFs & { frsize?: number } = await fs.promises.statfs(path)
  // Blocks are counted in units of `frsize`. `bsize` is the preferred size of a transfer, which is
  // 256 times as large on virtiofs, as in Docker Desktop.
  const blockBytes = stats.frsize || (await fragmentBytes(path)) || stats.bsize
  return { ...spaceOf(stats, blockBytes), ...(stats.files > 0 ? { freeInodes: stats.ffree } : {}) }
}

/**
 * Reserved blocks (`bfree` - `bavail`) count as neither used nor free; otherwise a disk would seem
 * full too early.
 */
export function spaceOf(
  { blocks, bfree, bavail }: Pick<fs.StatsFs, 'blocks' | 'bfree' | 'bavail'>,
  blockBytes: number
): DiskSpace {
  return { totalBytes: (blocks - bfree + bavail) * blockBytes, freeBytes: bavail * blockBytes }
}

/**
 * Asks Linux for `frsize`, which Node.js reports only with libuv 1.52 or later. Resolves to 0 if it
 * is unknown. On macOS, `bsize` is the unit.
 */
async function fragmentBytes(path: string): Promise<number> {
  statfs ??= linuxFunction<Statfs>('int statfs(const char *, void *)')
  const call = await statfs
  if (call === null) return 0
  const words = new BigUint64Array(STATFS_WORDS)
  // The call runs in the thread pool, because a file system may hang.
  const result = await promisify(call.async)(path, words)
  return result === 0 ? Number(words[FRAGMENT_SIZE]) : 0
}
