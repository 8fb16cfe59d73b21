import { join } from 'node:path'
import type { Disk } from '../disk.ts'

/** Sums the space used by the entries of a directory, or only by those in `names`. */
export async function directoryBytes(
  disk: Disk,
  path: string,
  names?: ReadonlySet<string>
): Promise<number> {
  let sum = 0
  for (const { name, isDirectory, bytes, takenBytes } of await disk.list(path)) {
    if (names?.has(name) === false) continue
    sum += takenBytes ?? bytes
    if (isDirectory) sum += await directoryBytes(disk, join(path, name))
  }
  return sum
}
