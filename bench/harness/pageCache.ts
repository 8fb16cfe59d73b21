import { execFile } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { systemFunction } from '../../src/platform/process/systemFunction.ts'

const exec = promisify(execFile)
/** Files named in one call of a program. */
const FILES_AT_ONCE = 200
/** Linux's numbers. */
const POSIX_FADV_DONTNEED = 4
const MADV_PAGEOUT = 21
const SYS_PIDFD_OPEN = 434
const SYS_PROCESS_MADVISE = 440

type SystemCall = (...values: (number | BigUint64Array | null)[]) => number

/**
 * Flushes a directory's files and evicts them from the page cache (`posix_fadvise`).
 * Needs no root and does not affect other files. Resolves to the number of bytes
 * still cached, or to null if `fincore` (util-linux) is not installed.
 */
export async function evictFiles(directory: string): Promise<number | null> {
  await exec('sync', ['-f', directory])
  const files = await filesBelow(directory)
  const advise = await systemFunction<SystemCall>('int posix_fadvise(int, int64_t, int64_t, int)')
  if (advise === null) throw new Error('evicting files needs Linux and the package koffi')
  for (const file of files) {
    try {
      const descriptor = openSync(file, 'r')
      advise(descriptor, 0, 0, POSIX_FADV_DONTNEED)
      closeSync(descriptor)
    } catch (error) {
      // A file that was deleted meanwhile is evicted too.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
  return keptBytes(files)
}

/** Pages out what these processes have mapped of a directory's files, which `evictFiles` cannot. Needs root. */
export async function unmapFiles(directory: string, pids: readonly number[]): Promise<void> {
  const call = await systemFunction<SystemCall>(
    'long syscall(long, long, void *, long, long, long)'
  )
  if (call === null) throw new Error('unmapping files needs Linux and the package koffi')
  await exec('sync', ['-f', directory])
  for (const pid of pids) {
    const handle = call(SYS_PIDFD_OPEN, pid, null, 0, 0, 0)
    const maps = (await readFile(`/proc/${pid}/maps`, 'utf8')).split('\n')
    for (const line of maps.filter(each => each.includes(directory))) {
      const [from = 0n, to = 0n] = line.split(/[- ]/, 2).map(hex => BigInt(`0x${hex}`))
      const range = BigUint64Array.of(from, to - from)
      if (call(SYS_PROCESS_MADVISE, handle, range, 1, MADV_PAGEOUT, 0) < 0)
        throw new Error(`process_madvise failed for ${line}`)
    }
    closeSync(handle)
  }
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
