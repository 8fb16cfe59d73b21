/** Verifies the files of moved messages of a stopped node, without changing anything. */
import { join } from 'node:path'
import { type Disk, reasonOf } from '../../platform/index.ts'
import { rangeAt, type SegmentRange } from '../metadata/moved.ts'
import { MovedDamagedError, MovedFile, parseMovedName } from '../moved/movedFile.ts'
import { MOVED_DIRECTORY } from '../moved/movedFiles.ts'
import { percentOf } from '../repair/percent.ts'

export interface MovedReport {
  /** The files that are present, and their size. */
  readonly files: number
  readonly bytes: number
  /** A sentence for each file that is needed, and missing or damaged. */
  readonly problems: readonly string[]
}

export interface MovedCheck {
  readonly disk: Disk
  /** [storePathRootDir] */
  readonly directory: string
  /**
   * The listed segments that the log no longer has; null if the state is unreadable. Then all files
   * count as needed, and a missing one is not noticed.
   */
  readonly needed: readonly SegmentRange[] | null
  /** 0 to 100. */
  progress(percent: number): void
}

export async function checkMoved(check: MovedCheck): Promise<MovedReport> {
  const { disk, directory, needed } = check
  const files = await movedFilesIn(disk, directory)
  const allBytes = files.reduce((sum, { bytes }) => sum + bytes, 0)
  const problems = (needed ?? [])
    .filter(({ first }) => rangeAt(files, first) === undefined)
    .map(segment => new MovedDamagedError(segment, 'is missing').message)
  let doneBytes = 0
  const advance = async (bytes: number): Promise<void> => {
    doneBytes += bytes
    check.progress(percentOf(doneBytes, allBytes))
  }
  for (const file of files) {
    if (needed !== null && rangeAt(needed, file.first) === undefined) continue
    await verify(disk, file, advance).catch((error: unknown) => {
      const isDamage = error instanceof MovedDamagedError
      const what = `cannot be read: ${reasonOf(error)}`
      problems.push((isDamage ? error : new MovedDamagedError(file, what)).message)
    })
  }
  return { files: files.length, bytes: allBytes, problems }
}

/** Deletes the files of the segments that end after a position of the log. */
export async function removeMovedAfter(
  disk: Disk,
  directory: string,
  position: number
): Promise<void> {
  const files = (await movedFilesIn(disk, directory)).filter(({ end }) => end > position)
  for (const { path } of files) await disk.remove(path)
  if (files.length > 0) await disk.syncDirectory(join(directory, MOVED_DIRECTORY))
}

interface FoundFile extends SegmentRange {
  readonly path: string
  readonly bytes: number
}

/** Resolves to the files in log order. */
async function movedFilesIn(disk: Disk, directory: string): Promise<FoundFile[]> {
  const folder = join(directory, MOVED_DIRECTORY)
  return (await disk.list(folder)).flatMap(({ name, bytes }) => {
    const segment = parseMovedName(name)
    return segment === null ? [] : { ...segment, bytes, path: join(folder, name) }
  })
}

async function verify(
  disk: Disk,
  found: FoundFile,
  advance: (bytes: number) => Promise<void>
): Promise<void> {
  const file = await disk.open(found.path)
  const read = async (at: number, length: number): Promise<Buffer> => {
    const target = Buffer.allocUnsafeSlow(length)
    return target.subarray(0, await file.read(target, 0, length, at))
  }
  await new MovedFile(found, found.bytes, read).verify(advance).finally(() => file.close())
}
