import type { Disk } from '../disk.ts'

/**
 * Errors for a file that is its own mount, as in containers, or a directory in which no file can be
 * created.
 */
const CANNOT_RENAME = ['EBUSY', 'EXDEV', 'EACCES', 'EPERM', 'EROFS']

/**
 * Durably replaces the contents of a small file: atomically if a new file can be renamed over it,
 * otherwise by overwriting it. Rejects with the system error if neither works.
 */
export async function replaceFile(disk: Disk, path: string, data: Buffer): Promise<void> {
  try {
    await disk.writeFileAtomic(path, data)
  } catch (error) {
    if (!CANNOT_RENAME.includes(String((error as NodeJS.ErrnoException).code))) throw error
    const file = await disk.open(path)
    try {
      await file.write([data], 0)
      await file.truncate(data.length)
      await file.datasync()
    } finally {
      await file.close()
    }
  }
}
