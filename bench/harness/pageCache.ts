import { execFile } from 'node:child_process'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'

const exec = promisify(execFile)
/** Files named in one call of a program. */
const FILES_AT_ONCE = 200

/**
 * Flushes a directory's files and evicts them from the page cache (`posix_fadvise`, through GNU `dd
 * iflag=nocache`). Needs no root and does not affect other files. Resolves to the number of bytes
 * still cached, or to null if `fincore` (util-linux) is not installed.
 */
export async function evictFiles(directory: string): Promise<number | null> {
  await exec('sync', ['-f', directory])
  const files = await filesBelow(directory)
  for (const file of files) {
    // A file that was deleted meanwhile is forgotten too.
    await exec('dd', [`if=${file}`, 'iflag=nocache', 'count=0', 'status=none']).catch(ignoreMissing)
  }
  return keptBytes(files)
}

async function filesBelow(directory: string): Promise<string[]> {
  const entries = await readdir(directory, { recursive: true, withFileTypes: true })
  return entries.filter(entry => entry.isFile()).map(entry => join(entry.parentPath, entry.name))
}

async function keptBytes(files: readonly string[]): Promise<number | null> {
  let bytes = 0
  for (let from = 0; from < files.length; from += FILES_AT_ONCE) {
    const some = files.slice(from, from + FILES_AT_ONCE)
    try {
      const { stdout } = await exec('fincore', ['--bytes', '--noheadings', '--output=RES', ...some])
      for (const line of stdout.trim().split('\n')) bytes += Number(line)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
      ignoreMissing(error)
    }
  }
  return bytes
}

function ignoreMissing(error: unknown): void {
  const { stderr = '' } = error as { stderr?: string }
  if (!/No such file/.test(stderr)) throw error
}
