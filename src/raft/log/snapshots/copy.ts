import type { Clock, Disk, DiskFile } from '../../../platform/index.ts'
import {
  ENTRY_BYTES_MAX,
  ENTRY_HEADER_BYTES,
  entryBodyCrc,
  entryHeaderCrc,
  entryIndex,
  entryPosition,
  entryPrevCrc,
  entrySize,
  entryTerm,
  isBodyValid,
  isHeaderValid,
  positionAfter
} from '../entry.ts'
import { IndexFile, putUnit, UNIT_BYTES } from '../indexFile.ts'
import { fileName, joinPath } from '../names.ts'
import { COPY_NAME, CopyDamagedError, fileCrc, type MissingPart, READ_BYTES } from './copyFiles.ts'
import {
  type CopiedSegment,
  decodeManifest,
  encodeManifest,
  type Manifest,
  manifestBytes,
  movedBytes
} from './manifest.ts'
import { adoptFetched, MovedCopy, movedNameOf } from './movedCopy.ts'

export const STATE_NAME = 'state'
const MANIFEST_NAME = 'manifest'
const VERIFIED_NAME = 'verified'
const UNITS_PER_WRITE = 4096

/**
 * A snapshot that is being copied, in a directory of its own beside the log (R-S):
 *
 *    copy/manifest      what it consists of
 *    copy/moved/…       its files of moved messages (movedCopy.ts)
 *    copy/data/…        its segments, which become the log's
 *    copy/index/…       the units of verified entries
 *    copy/verified      the segments that are complete, read back and synced
 *    copy/state         the derived state
 *
 * An interrupted copy is resumed, also under another manifest, as far as that names the same
 * segments. None of it takes effect until the hard state refers to it (switchLog.ts).
 */
export class LogCopy {
  readonly manifest: Manifest
  readonly totalBytes: number
  readonly directory: string
  readonly #disk: Disk
  readonly #index: IndexFile
  readonly #moved: MovedCopy
  /** Last header CRC of the complete segments, by first position. */
  readonly #verified: Map<number, number>
  /** Sizes on disk of incomplete files. */
  readonly #sizes = new Map<string, number>()
  #stateVerified = false
  #open: { name: string; file: DiskFile } | null = null

  private constructor(
    disk: Disk,
    directory: string,
    manifest: Manifest,
    index: IndexFile,
    moved: MovedCopy,
    verified: Map<number, number>
  ) {
    this.#disk = disk
    this.directory = directory
    this.manifest = manifest
    this.totalBytes = manifestBytes(manifest)
    this.#index = index
    this.#moved = moved
    this.#verified = verified
  }

  /**
   * Begins the copy below `logDirectory`, or resumes one of the same log. With `stateOnly`, it has
   * no segments, so installing it keeps the log's, and it fetches only the files of moved messages
   * that the log lacks.
   */
  static async open(
    disk: Disk,
    clock: Clock,
    logDirectory: string,
    manifest: Manifest,
    unitsPerIndexFile: number,
    stateOnly = false
  ): Promise<LogCopy> {
    const directory = joinPath(logDirectory, COPY_NAME)
    const before = await readCopiedManifest(disk, logDirectory)
    if (before === null || before.segmentBytes !== manifest.segmentBytes)
      await disk.remove(directory)
    const survey = () => MovedCopy.survey(disk, logDirectory, manifest, before, stateOnly)
    let moved = await survey()
    await moved.reconcile()
    if (stateOnly && before !== null) {
      await adoptFetched(disk, logDirectory)
      await disk.remove(directory)
      moved = await survey()
    }
    if (stateOnly) await disk.makeDirectory(directory)
    else for (const name of ['data', 'index']) await disk.makeDirectory(joinPath(directory, name))
    // The derived state belongs to one snapshot, the segments to every snapshot of this log.
    if (before?.snapshotId !== manifest.snapshotId)
      await disk.remove(joinPath(directory, STATE_NAME))
    await disk.writeFileAtomic(joinPath(directory, MANIFEST_NAME), encodeManifest(manifest))
    await disk.syncDirectory(logDirectory)
    const index = new IndexFile({
      disk,
      clock,
      directory: joinPath(directory, 'index'),
      unitsPerFile: unitsPerIndexFile,
      delayMs: 0
    })
    if (stateOnly)
      return new LogCopy(disk, directory, { ...manifest, segments: [] }, index, moved, new Map())
    const verified = await readVerified(disk, directory)
    const copy = new LogCopy(disk, directory, manifest, index, moved, verified)
    // An earlier, longer copy may have left units after the end.
    if (before !== null) await index.zeroFrom(manifest.index + 1)
    await copy.#reconcile()
    return copy
  }

  /** Keeps the files that match the manifest and removes the rest. */
  async #reconcile(): Promise<void> {
    const { segments } = this.manifest
    const data = joinPath(this.directory, 'data')
    const expected = new Map(segments.map(segment => [fileName(segment.firstPosition), segment]))
    for (const { name, bytes } of await this.#disk.list(data)) {
      const segment = expected.get(name)
      if (segment === undefined) await this.#disk.remove(joinPath(data, name))
      else this.#sizes.set(name, Math.min(bytes, segment.bytes))
      // Remains of a longer copy: after the end there must be zeros or nothing.
      if (segment !== undefined && bytes > segment.bytes) await this.#truncate(segment)
    }
    const known = new Map(segments.map(segment => [segment.firstPosition, segment]))
    for (const [position, crc] of this.#verified) {
      const segment = known.get(position)
      const size = this.#sizes.get(fileName(position))
      if (segment?.lastHeaderCrc === crc && size === segment.bytes) continue
      this.#verified.delete(position)
    }
    const state = joinPath(this.directory, STATE_NAME)
    if (await this.#disk.exists(state)) {
      const file = await this.#disk.open(state)
      this.#sizes.set(STATE_NAME, Math.min(await file.size(), this.manifest.stateBytes))
      await file.close()
    }
  }

  async #truncate(segment: CopiedSegment): Promise<void> {
    const file = await this.#file(fileName(segment.firstPosition))
    await file.truncate(segment.bytes)
  }

  /** Bytes that are here, verified or not. */
  get doneBytes(): number {
    let bytes = this.#stateVerified ? this.manifest.stateBytes : (this.#sizes.get(STATE_NAME) ?? 0)
    for (const { firstPosition } of this.manifest.segments)
      bytes += this.#sizes.get(fileName(firstPosition)) ?? 0
    return bytes + movedBytes(this.manifest) - this.#moved.missingBytes
  }

  /**
   * Returns the next missing chunk: files of moved messages, segments in order, then the state.
   * Returns null if everything is present and verified. Verifies complete files along the way.
   */
  async nextMissing(chunkBytes: number): Promise<MissingPart | null> {
    // These come first because they stay valid, while a trim makes copied segments useless.
    const part = await this.#moved.nextMissing(chunkBytes)
    if (part !== null) return part
    for (const segment of this.manifest.segments) {
      if (this.#verified.has(segment.firstPosition)) continue
      const file = fileName(segment.firstPosition)
      const missing = this.#missingOf(file, segment.bytes, chunkBytes)
      if (missing !== null) return missing
      await this.#verifySegment(segment)
    }
    if (this.#stateVerified) return null
    const missing = this.#missingOf(STATE_NAME, this.manifest.stateBytes, chunkBytes)
    if (missing !== null) return missing
    await this.#verifyState()
    return null
  }

  #missingOf(file: string, fileBytes: number, chunkBytes: number): MissingPart | null {
    const offset = this.#sizes.get(file) ?? 0
    if (offset >= fileBytes) return null
    return { file, offset, bytes: Math.min(chunkBytes, fileBytes - offset) }
  }

  /** Writes the missing chunk, or a prefix of it. */
  async write(part: MissingPart, bytes: Buffer): Promise<void> {
    if (movedNameOf(part.file) !== null) return await this.#moved.write(part, bytes)
    const file = await this.#file(part.file)
    await file.write([bytes], part.offset)
    this.#sizes.set(part.file, part.offset + bytes.length)
  }

  async #file(name: string): Promise<DiskFile> {
    if (this.#open?.name === name) return this.#open.file
    await this.#closeFile()
    const path =
      name === STATE_NAME
        ? joinPath(this.directory, name)
        : joinPath(joinPath(this.directory, 'data'), name)
    const file = await this.#disk.open(path, { create: true })
    this.#open = { name, file }
    return file
  }

  async #closeFile(): Promise<void> {
    const open = this.#open
    this.#open = null
    await open?.file.close()
  }

  /**
   * Reads the segment back and checks every entry's CRCs, index and position, and the chain from
   * the segment before to the header CRC in the manifest. A segment that fails is fetched again
   * from its start.
   */
  async #verifySegment(segment: CopiedSegment): Promise<void> {
    const name = fileName(segment.firstPosition)
    const file = await this.#file(name)
    await file.datasync()
    const problem = await this.#scanSegment(segment, file)
    if (problem !== null) {
      await file.truncate(0)
      this.#sizes.set(name, 0)
      throw new CopyDamagedError(`segment ${name}: ${problem}`)
    }
    await this.#index.sync()
    await this.#disk.syncDirectory(joinPath(this.directory, 'data'))
    await this.#disk.syncDirectory(joinPath(this.directory, 'index'))
    this.#verified.set(segment.firstPosition, segment.lastHeaderCrc)
    const json = JSON.stringify([...this.#verified])
    await this.#disk.writeFileAtomic(joinPath(this.directory, VERIFIED_NAME), Buffer.from(json))
  }

  /** Returns what is wrong with the segment; null if nothing is. */
  async #scanSegment(segment: CopiedSegment, file: DiskFile): Promise<string | null> {
    const { segmentBytes, start, segments } = this.manifest
    const before = segments[segments.indexOf(segment) - 1]
    let prevCrc = before?.lastHeaderCrc ?? start.headerCrc
    let index = segment.firstIndex
    let at = 0
    let term = 0
    let window = Buffer.alloc(0)
    let windowAt = 0
    const units = Buffer.alloc(UNITS_PER_WRITE * UNIT_BYTES)
    let unitsFirst = index
    const view = async (length: number): Promise<Buffer> => {
      if (at < windowAt || at + length > windowAt + window.length) {
        const expected = Math.max(length, Math.min(READ_BYTES, segment.bytes - at))
        window = Buffer.allocUnsafe(expected)
        windowAt = at
        const bytesRead = await file.read(window, 0, expected, at)
        window = window.subarray(0, bytesRead)
      }
      return window.subarray(at - windowAt, Math.min(at - windowAt + length, window.length))
    }
    for (; index <= segment.lastIndex; index++) {
      const header = await view(ENTRY_HEADER_BYTES)
      const position = segment.firstPosition + at
      if (!isHeaderValid(header)) return `entry ${index} is not at ${position}`
      const sizeBytes = entrySize(header)
      if (sizeBytes > ENTRY_BYTES_MAX) return `entry ${index} is too large`
      const fits =
        entryIndex(header) === index &&
        entryPosition(header) === position &&
        entryTerm(header) >= term &&
        entryPrevCrc(header) === prevCrc &&
        positionAfter(position, sizeBytes, segmentBytes) === position
      if (!fits) return `entry ${index} at ${position} does not continue the log`
      term = entryTerm(header)
      prevCrc = entryHeaderCrc(header)
      const unit = { position, term, sizeBytes, headerCrc: prevCrc, bodyCrc: entryBodyCrc(header) }
      if (!isBodyValid(await view(sizeBytes))) return `entry ${index} at ${position} is damaged`
      putUnit(units, (index - unitsFirst) * UNIT_BYTES, index, unit)
      if (index - unitsFirst + 1 === UNITS_PER_WRITE) {
        await this.#index.writeRaw(unitsFirst, units)
        unitsFirst = index + 1
      }
      at += sizeBytes
    }
    if (index > unitsFirst)
      await this.#index.writeRaw(unitsFirst, units.subarray(0, (index - unitsFirst) * UNIT_BYTES))
    return prevCrc === segment.lastHeaderCrc
      ? null
      : `entry ${index - 1} differs from the offered one`
  }

  async #verifyState(): Promise<void> {
    const file = await this.#file(STATE_NAME)
    await file.datasync()
    if ((await fileCrc(file, this.manifest.stateBytes)) !== this.manifest.stateCrc) {
      await file.truncate(0)
      this.#sizes.set(STATE_NAME, 0)
      throw new CopyDamagedError('the derived state has a different CRC than offered')
    }
    await this.#disk.syncDirectory(this.directory)
    this.#stateVerified = true
  }

  async close(): Promise<void> {
    await this.#moved.close()
    await this.#closeFile()
    await this.#index.close()
  }
}

/** Returns the manifest of the copy below this log's directory; null if there is no usable copy. */
export async function readCopiedManifest(
  disk: Disk,
  logDirectory: string
): Promise<Manifest | null> {
  const path = joinPath(joinPath(logDirectory, COPY_NAME), MANIFEST_NAME)
  if (!(await disk.exists(path))) return null
  return decodeManifest(await disk.readFile(path))
}

/** See `MovedCopy.survey`. */
export async function surveyMoved(
  disk: Disk,
  logDirectory: string,
  manifest: Manifest,
  keepsLog: boolean
): Promise<MovedCopy> {
  const before = manifest.moved === undefined ? null : await readCopiedManifest(disk, logDirectory)
  return await MovedCopy.survey(disk, logDirectory, manifest, before, keepsLog)
}

async function readVerified(disk: Disk, directory: string): Promise<Map<number, number>> {
  const path = joinPath(directory, VERIFIED_NAME)
  if (!(await disk.exists(path))) return new Map()
  try {
    const pairs = JSON.parse((await disk.readFile(path)).toString('utf8')) as [number, number][]
    return new Map(pairs)
  } catch {
    return new Map() // The file is damaged, so everything is verified again.
  }
}

export async function removeCopy(disk: Disk, logDirectory: string): Promise<void> {
  await disk.remove(joinPath(logDirectory, COPY_NAME))
  await disk.syncDirectory(logDirectory)
}
