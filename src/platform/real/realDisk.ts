import fs from 'node:fs'
import { dirname, join } from 'node:path'
import type { Disk, FileInfo } from '../disk.ts'
import { nullIfMissing } from '../files/fileProblem.ts'
import { makeDirectory } from '../files/makeDirectory.ts'
import { diskSpace } from './diskSpace.ts'
import { openFile } from './realFile.ts'

/** Unit of `st_blocks` on all file systems. */
const STAT_BLOCK_BYTES = 512

/**
 * Returns false if Node.js reports the time of the last change as the birth time on this device.
 * Both times are also equal in a new file, so its parent directories decide then.
 */
async function hasBirthTimes(path: string, device: bigint): Promise<boolean> {
  const { dev, birthtimeNs, ctimeNs } = await fs.promises.stat(path, { bigint: true })
  if (dev !== device) return false
  if (birthtimeNs !== ctimeNs) return true
  return dirname(path) !== path && hasBirthTimes(dirname(path), device)
}

async function syncDirectory(path: string): Promise<void> {
  const handle = await fs.promises.open(path, 'r')
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** The machine's file system. */
export const realDisk: Disk = {
  open: (path, options) => openFile(path, options?.create === true),

  makeDirectory,

  async list(path): Promise<FileInfo[]> {
    const names = (await fs.promises.readdir(path).catch(nullIfMissing)) ?? []
    const infos: FileInfo[] = []
    for (const name of names.sort()) {
      const stats = await fs.promises.stat(join(path, name)).catch(nullIfMissing)
      if (stats === null) continue // deleted since the directory was read
      infos.push({
        name,
        isDirectory: stats.isDirectory(),
        bytes: stats.size,
        takenBytes: stats.blocks * STAT_BLOCK_BYTES,
        modifiedMs: stats.mtimeMs
      })
    }
    return infos
  },

  async exists(path): Promise<boolean> {
    return (await fs.promises.access(path).catch(nullIfMissing)) !== null
  },

  readFile: path => fs.promises.readFile(path),

  async writeFileAtomic(path, data, newMode): Promise<void> {
    // Replaces the target of a symbolic link, not the link.
    const replaced = await fs.promises.realpath(path).catch(() => path)
    const mode = await fs.promises.stat(replaced).then(
      info => info.mode & 0o777,
      () => newMode ?? null
    )
    const tempPath = `${replaced}.tmp`
    const handle = await fs.promises.open(tempPath, 'w', mode ?? 0o666)
    try {
      if (mode !== null) await handle.chmod(mode)
      await handle.writeFile(data)
      await handle.datasync()
    } finally {
      await handle.close()
    }
    await fs.promises.rename(tempPath, replaced).catch(async error => {
      await fs.promises.rm(tempPath, { force: true })
      throw error
    })
    await syncDirectory(dirname(replaced))
  },

  rename: (from, to) => fs.promises.rename(from, to),

  async remove(path): Promise<void> {
    await fs.promises.rm(path, { recursive: true, force: true })
  },

  syncDirectory,

  space: diskSpace,

  async identity(path): Promise<string> {
    try {
      const { ino, dev, birthtimeNs } = await fs.promises.stat(path, { bigint: true })
      const isKnown = await hasBirthTimes(await fs.promises.realpath(path), dev)
      return `${ino}.${isKnown ? birthtimeNs : 0n}`
    } catch (error) {
      return nullIfMissing(error) ?? ''
    }
  }
}
