/**
 * The files of moved messages in a snapshot (R-S5). They are what remains of the segments before
 * the log's start, and may fill most of a disk, so a receiver fetches only those that it lacks.
 * Their content is opaque here, except that the last 4 bytes are the CRC-32 of all others.
 *
 *    moved/<name>               the node's own files
 *    copy/moved/<name>          fetched, verified and synced
 *    copy/moved/<name>.<crc>    being fetched
 *
 * Members may have different bytes for a name, and all are valid as long as they belong to the same
 * log. A file of unknown origin counts only if it has the offered size and CRC.
 */
import type { Disk, DiskFile } from '../../../platform/index.ts'
import { joinPath } from '../names.ts'
import { COPY_NAME, CopyDamagedError, fileCrc, type MissingPart } from './copyFiles.ts'
import type { CopiedFile, Manifest } from './manifest.ts'

/** Subdirectory of the log directory, and of the copy. */
export const MOVED_NAME = 'moved'
const CRC_BYTES = 4

/** Returns the name under which a file of moved messages is requested from a snapshot. */
export function movedPartName(name: string): string {
  return joinPath(MOVED_NAME, name)
}

/** Reverses `movedPartName`. Returns null for a segment or the state. */
export function movedNameOf(partName: string): string | null {
  return partName.startsWith(`${MOVED_NAME}/`) ? partName.slice(MOVED_NAME.length + 1) : null
}

/** Compares the files below a log directory with those of a snapshot, and fetches the rest. */
export class MovedCopy {
  readonly #disk: Disk
  readonly #logDirectory: string
  readonly #own: string
  readonly #fetched: string
  readonly #manifest: Manifest
  readonly #keepsLog: boolean
  /** The offered files that are not here yet, last one first. */
  #missing: CopiedFile[] = []
  /** Sizes of the files in the copy that count for this snapshot, complete or not, by name. */
  readonly #usable = new Map<string, number>()
  /** The usable files that are larger than the offered ones, because the sender rewrote those. */
  readonly #outdated: string[] = []
  #open: DiskFile | null = null

  private constructor(disk: Disk, logDirectory: string, manifest: Manifest, keepsLog: boolean) {
    this.#disk = disk
    this.#logDirectory = logDirectory
    this.#own = joinPath(logDirectory, MOVED_NAME)
    this.#fetched = fetchedDirectory(logDirectory)
    this.#manifest = manifest
    this.#keepsLog = keepsLog
  }

  /**
   * Changes nothing on the disk. `before`: the manifest of the existing copy. `keepsLog`: the
   * node's log continues from the snapshot's start, so its own files belong to the same log.
   */
  static async survey(
    disk: Disk,
    logDirectory: string,
    manifest: Manifest,
    before: Manifest | null,
    keepsLog: boolean
  ): Promise<MovedCopy> {
    const copy = new MovedCopy(disk, logDirectory, manifest, keepsLog)
    // A group has one leader in a term, so no fork lies between two snapshots of that term.
    const isSameLog =
      before?.configuration.clusterId === manifest.configuration.clusterId &&
      before.indexTerm === manifest.indexTerm
    if (manifest.moved !== undefined) await copy.#survey(manifest.moved, isSameLog)
    return copy
  }

  async #survey(files: readonly CopiedFile[], isSameLog: boolean): Promise<void> {
    const own = await sizesIn(this.#disk, this.#own)
    const fetched = await sizesIn(this.#disk, this.#fetched)
    for (const file of files.toReversed()) {
      const { name } = file
      const ownBytes = own.get(name)
      const bytes = fetched.get(name)
      if (ownBytes !== undefined && (this.#keepsLog || (await this.#is(file, this.#own, ownBytes))))
        continue
      if (bytes !== undefined && (isSameLog || (await this.#is(file, this.#fetched, bytes)))) {
        this.#usable.set(name, bytes)
        if (bytes > file.bytes) this.#outdated.push(name)
        continue
      }
      this.#missing.push(file)
      const partBytes = fetched.get(partialName(file))
      if (partBytes !== undefined && partBytes <= file.bytes)
        this.#usable.set(partialName(file), partBytes)
    }
  }

  /** Whether a directory's file of this name, which has `bytes`, is the offered one. */
  async #is(offered: CopiedFile, directory: string, bytes: number): Promise<boolean> {
    if (bytes !== offered.bytes) return false
    try {
      const file = await this.#disk.open(joinPath(directory, offered.name))
      return (await storedCrc(file, bytes).finally(() => file.close())) === offered.crc
    } catch (error) {
      // The running store may have deleted it since it was listed.
      const { code } = error as NodeJS.ErrnoException
      if (code === 'ENOENT' || code === 'EIO') return false
      throw error
    }
  }

  /** Bytes that remain to be fetched. */
  get missingBytes(): number {
    const bytesOf = (file: CopiedFile): number => file.bytes - this.#partBytes(file)
    return this.#missing.reduce((sum, file) => sum + bytesOf(file), 0)
  }

  /** Size of the largest file that is not here. */
  get largestMissingBytes(): number {
    return this.#missing.reduce((max, { bytes }) => Math.max(max, bytes), 0)
  }

  /** Bytes in the copy that `reconcile` keeps. */
  get usableBytes(): number {
    return [...this.#usable.values()].reduce((sum, bytes) => sum + bytes, 0)
  }

  #partBytes(file: CopiedFile): number {
    return this.#usable.get(partialName(file)) ?? 0
  }

  /**
   * Deletes the fetched files that are larger than the offered ones, and resolves to whether there
   * were any. Afterwards a new survey is needed.
   */
  async removeOutdated(): Promise<boolean> {
    for (const name of this.#outdated) await this.#disk.remove(joinPath(this.#fetched, name))
    return this.#outdated.length > 0
  }

  /**
   * Deletes the fetched files that do not count for this snapshot. It must precede the write of the
   * new manifest, by which the next survey would trust them.
   */
  async reconcile(): Promise<void> {
    if (!(await this.#disk.exists(this.#fetched))) return
    for (const { name } of await this.#disk.list(this.#fetched))
      if (!this.#usable.has(name)) await this.#disk.remove(joinPath(this.#fetched, name))
    await this.#disk.syncDirectory(this.#fetched)
  }

  /**
   * Prepares the discard of the closed log (R-S2). Of the node's own files it keeps those that need
   * no more space than the offered ones, and adds those that were fetched.
   */
  async keepOnlyOffered(): Promise<void> {
    const { moved = [], lacking = [] } = this.#manifest
    const offered = new Map(moved.map(file => [file.name, file]))
    await removeUnless(this.#disk, this.#own, async (name, bytes) => {
      const file = offered.get(name)
      if (file === undefined) return lacking.includes(name)
      return this.#keepsLog ? bytes <= file.bytes : await this.#is(file, this.#own, bytes)
    })
    await this.removeOutdated()
    await this.reconcile()
    await adoptFetched(this.#disk, this.#logDirectory)
  }

  /** As `LogCopy.nextMissing`. */
  async nextMissing(chunkBytes: number): Promise<MissingPart | null> {
    for (let file = this.#missing.at(-1); file !== undefined; file = this.#missing.at(-1)) {
      const offset = this.#partBytes(file)
      const bytes = Math.min(chunkBytes, file.bytes - offset)
      if (bytes > 0) return { file: movedPartName(file.name), offset, bytes }
      await this.#complete(file)
    }
    return null
  }

  /** Writes the chunk that `nextMissing` has returned, or a prefix of it. */
  async write({ offset }: MissingPart, bytes: Buffer): Promise<void> {
    const offered = this.#missing.at(-1)!
    await (await this.#partial(offered)).write([bytes], offset)
    this.#usable.set(partialName(offered), offset + bytes.length)
  }

  async #partial(offered: CopiedFile): Promise<DiskFile> {
    if (this.#open !== null) return this.#open
    await this.#disk.makeDirectory(this.#fetched)
    await this.#disk.syncDirectory(joinPath(this.#logDirectory, COPY_NAME))
    const path = joinPath(this.#fetched, partialName(offered))
    this.#open = await this.#disk.open(path, { create: true })
    return this.#open
  }

  async #complete(offered: CopiedFile): Promise<void> {
    const { name, bytes, crc } = offered
    const file = await this.#partial(offered)
    await file.datasync()
    const isIntact =
      (await storedCrc(file, bytes)) === crc && (await fileCrc(file, bytes - CRC_BYTES)) === crc
    this.#usable.delete(partialName(offered))
    if (!isIntact) {
      await file.truncate(0)
      throw new CopyDamagedError(`the file ${movedPartName(name)} has a different CRC than offered`)
    }
    await this.close()
    await this.#disk.rename(file.path, joinPath(this.#fetched, name))
    await this.#disk.syncDirectory(this.#fetched)
    // A copy of the state only does not survive a restart, but this file must.
    if (this.#keepsLog) await adoptFetched(this.#disk, this.#logDirectory)
    this.#missing.pop()
  }

  async close(): Promise<void> {
    const file = this.#open
    this.#open = null
    await file?.close()
  }
}

/** Moves the verified files of the copy to the node's own, durably. Idempotent. */
export async function adoptFetched(disk: Disk, logDirectory: string): Promise<void> {
  const from = fetchedDirectory(logDirectory)
  if (!(await disk.exists(from))) return
  const to = joinPath(logDirectory, MOVED_NAME)
  await disk.makeDirectory(to)
  await disk.syncDirectory(logDirectory)
  for (const { name } of await disk.list(from))
    if (!name.includes('.')) await disk.rename(joinPath(from, name), joinPath(to, name))
  await disk.syncDirectory(to)
  await disk.syncDirectory(from)
}

/**
 * Deletes the node's own files that a snapshot does not name, because they may belong to another
 * log. A file that the sender lacks stays: it may be the group's last intact copy.
 */
export async function removeUnnamed(
  disk: Disk,
  logDirectory: string,
  { moved = [], lacking = [] }: Manifest
): Promise<void> {
  const names = new Set([...moved.map(({ name }) => name), ...lacking])
  await removeUnless(disk, joinPath(logDirectory, MOVED_NAME), async name => names.has(name))
}

async function removeUnless(
  disk: Disk,
  directory: string,
  stays: (name: string, bytes: number) => Promise<boolean>
): Promise<void> {
  if (!(await disk.exists(directory))) return
  for (const { name, bytes } of await disk.list(directory))
    if (!(await stays(name, bytes))) await disk.remove(joinPath(directory, name))
  await disk.syncDirectory(directory)
}

function fetchedDirectory(logDirectory: string): string {
  return joinPath(joinPath(logDirectory, COPY_NAME), MOVED_NAME)
}

function partialName({ name, crc }: CopiedFile): string {
  return `${name}.${crc}`
}

async function sizesIn(disk: Disk, directory: string): Promise<Map<string, number>> {
  return new Map((await disk.list(directory)).map(({ name, bytes }) => [name, bytes]))
}

/** Resolves to null if the file is shorter than `bytes`. */
async function storedCrc(file: DiskFile, bytes: number): Promise<number | null> {
  const crc = Buffer.alloc(CRC_BYTES)
  const bytesRead = await file.read(crc, 0, CRC_BYTES, bytes - CRC_BYTES)
  return bytesRead === CRC_BYTES ? crc.readUInt32BE(0) : null
}
