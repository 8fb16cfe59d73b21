/** Backup destinations, which store flat files in a few folders. */
import { join } from 'node:path'
import type { Disk } from '../../platform/index.ts'

/**
 * Only the broker's user has access: backups contain message bodies, and the group's users with
 * their keys.
 */
const MODE = 0o600

export interface BackupTarget {
  /** Whether a failed write is guaranteed never to change the file of that name. */
  readonly isAtomic?: boolean
  /** Returns the names of files in a folder; none if it is missing. Object stores may omit some. */
  list(folder: string): Promise<readonly string[]>
  /**
   * `name` is `folder/file`. If the file is missing, rejects with an error that `isMissing`
   * recognizes.
   */
  read(name: string): Promise<Buffer>
  /** Fills the buffers from byte `at` on. Resolves to the number of bytes; rejects as `read`. */
  readInto(name: string, at: number, buffers: readonly Buffer[]): Promise<number>
  write(name: string, bytes: Buffer): Promise<void>
  remove(name: string): Promise<void>
}

/** Returns a target below `directory`, which is created with the first file. */
export function folderTarget(disk: Disk, directory: string): BackupTarget {
  const created = new Set<string>()
  return {
    isAtomic: true,
    async list(folder) {
      return (await disk.list(join(directory, folder))).map(({ name }) => name)
    },
    read: name => disk.readFile(join(directory, name)),
    async readInto(name, at, buffers) {
      const file = await disk.open(join(directory, name))
      try {
        let bytes = 0
        for (const buffer of buffers) bytes += await file.read(buffer, 0, buffer.length, at + bytes)
        return bytes
      } finally {
        await file.close()
      }
    },
    async write(name, bytes) {
      const folder = name.slice(0, name.lastIndexOf('/'))
      if (!created.has(folder)) await disk.makeDirectory(join(directory, folder))
      created.add(folder)
      await disk.writeFileAtomic(join(directory, name), bytes, MODE)
    },
    remove: name => disk.remove(join(directory, name))
  }
}
