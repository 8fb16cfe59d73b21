/** The files of moved messages on this member's disk. */
import { dirname, join } from 'node:path'
import { type Disk, type DiskFile, type Logger, Mutex } from '../../platform/index.ts'
import { MOVED_NAME } from '../../raft/index.ts'
import { firstEndingAfter, rangeAt, type SegmentRange } from '../metadata/moved.ts'
import { FileCache } from '../queues/fileCache.ts'
import {
  MovedDamagedError,
  MovedFile,
  type MovedVisitor,
  movedFileName,
  parseMovedName
} from './movedFile.ts'

/** Relative to the store's directory. The files belong to the log: nothing can rebuild them. */
export const MOVED_DIRECTORY: string = join('raft', MOVED_NAME)
const OPEN_FILES_MAX = 16
const UNFINISHED = '.unfinished'
/** A read that fails with one of these codes would fail again, unlike one without descriptors. */
const DAMAGE_CODES: ReadonlySet<string | undefined> = new Set(['ENOENT', 'EIO'])

/** Ignores damage that `MovedFiles.use` has reported, and that a repair will remove. */
export function ifMovedDamaged(error: unknown): null {
  if (error instanceof MovedDamagedError) return null
  throw error
}

export class MovedFiles {
  /** Called when a file is first found to be damaged. */
  onDamage: (file: MovedFile) => void = () => {}
  readonly #disk: Disk
  readonly #directory: string
  readonly #logger: Logger
  readonly #handles: FileCache
  /** Held while a name refers to another file than `#files` says. */
  readonly #renaming = new Mutex()
  /** By first position. A repair and a rewrite would share their unfinished file. */
  /** Numbers the unfinished files, because a repair and a move may write one segment at once. */
  #writes = 0
  readonly #files: MovedFile[] = []
  readonly #damaged = new WeakSet<MovedFile>()
  #isFrozen = false

  /** `directory`: the store's. */
  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#disk = disk
    this.#directory = join(directory, MOVED_DIRECTORY)
    this.#logger = logger
    this.#handles = new FileCache(disk, OPEN_FILES_MAX)
  }

  /** In log order. The list changes in place. */
  get all(): readonly MovedFile[] {
    return this.#files
  }

  /** Lists the files, and deletes those that a crash has left unfinished. */
  async open(): Promise<void> {
    for (const { name, bytes } of await this.#disk.list(this.#directory)) {
      const segment = parseMovedName(name)
      if (segment !== null) this.#files.push(this.#fileOf(segment, bytes))
      else if (name.endsWith(UNFINISHED)) await this.#disk.remove(join(this.#directory, name))
    }
  }

  async close(): Promise<void> {
    await this.freeze()
    await this.#handles.closeAll()
  }

  /** Makes all writes reject that have not replaced their file yet. */
  async freeze(): Promise<void> {
    this.#isFrozen = true
    await this.#renaming.settled()
  }

  at(position: number): MovedFile | undefined {
    return rangeAt(this.#files, position)
  }

  /** Whether a read or a verification has found damage in the file. */
  isDamaged(file: MovedFile): boolean {
    return this.#damaged.has(file)
  }

  /**
   * Runs a read on the file of a segment, and again if that is replaced meanwhile. Rejects with
   * MovedDamagedError if the file is missing or damaged.
   */
  async use<T>(segment: SegmentRange, read: (file: MovedFile) => Promise<T>): Promise<T> {
    const file = this.at(segment.first)
    if (file === undefined) throw new MovedDamagedError(segment, 'is missing')
    try {
      return await read(file)
    } catch (error) {
      if (!(error instanceof MovedDamagedError)) throw error
      await this.#renaming.settled()
      if (this.at(segment.first) !== file) return await this.use(segment, read)
      this.#reportDamage(file, error)
      throw error
    }
  }

  /**
   * Resolves to unverified bytes of a file. Rejects with MovedDamagedError if it is too short, or
   * if it was replaced, so call it within `use`.
   */
  async bytesOf(file: MovedFile, at: number, length: number): Promise<Buffer> {
    const bytes = at < 0 ? null : await this.#read(file, at, length)
    await this.#renaming.settled()
    if (bytes?.length === length && this.at(file.first) === file) return bytes
    throw new MovedDamagedError(file, 'has a damaged length')
  }

  /** Reports the files as damaged that were deleted or truncated, which an open handle may hide. */
  checkPresence(): Promise<void> {
    return this.#renaming.run(async () => {
      const listed = await this.#disk.list(this.#directory)
      const sizes = new Map(listed.map(({ name, bytes }) => [name, bytes]))
      for (const file of this.#files)
        if (sizes.get(movedFileName(file)) !== file.bytes)
          this.#reportDamage(file, new MovedDamagedError(file, 'is missing or has another size'))
    })
  }

  /** Reads a whole file, and resolves to whether it is intact. Damage is reported as by `use`. */
  async verify(segment: SegmentRange, pause?: MovedVisitor['pause']): Promise<boolean> {
    return (await this.use(segment, file => file.verify(pause)).catch(ifMovedDamaged)) !== null
  }

  /**
   * Creates or replaces the file of a segment, durably. `fill` writes its bytes; if that rejects,
   * the old file stays. Of concurrent calls for one segment, the last to finish wins.
   */
  async write(segment: SegmentRange, fill: (file: DiskFile) => Promise<void>): Promise<MovedFile> {
    const disk = this.#disk
    const path = this.#pathOf(segment)
    const unfinished = `${path}.${++this.#writes}${UNFINISHED}`
    await disk.makeDirectory(this.#directory)
    await disk.syncDirectory(dirname(this.#directory))
    try {
      const written = this.#fileOf(segment, await this.#fill(unfinished, fill))
      await this.#renaming.run(async () => {
        if (this.#isFrozen) throw new Error('the store is shutting down')
        await disk.rename(unfinished, path)
        await this.#handles.drop(path)
        this.#set(segment, [written])
      })
      await disk.syncDirectory(this.#directory)
      return written
    } finally {
      await disk.remove(unfinished)
    }
  }

  async remove(segment: SegmentRange): Promise<void> {
    const path = this.#pathOf(segment)
    await this.#renaming.run(async () => {
      await this.#disk.remove(path)
      await this.#handles.drop(path)
      this.#set(segment, [])
    })
  }

  /** Resolves to the size of the file. */
  async #fill(path: string, fill: (file: DiskFile) => Promise<void>): Promise<number> {
    await this.#disk.remove(path)
    const file = await this.#disk.open(path, { create: true })
    try {
      await fill(file)
      await file.datasync()
      return await file.size()
    } finally {
      await file.close()
    }
  }

  #set({ first }: SegmentRange, files: readonly MovedFile[]): void {
    const at = firstEndingAfter(this.#files, first)
    this.#files.splice(at, this.#files[at]?.first === first ? 1 : 0, ...files)
  }

  #pathOf(segment: SegmentRange): string {
    return join(this.#directory, movedFileName(segment))
  }

  #fileOf(segment: SegmentRange, bytes: number): MovedFile {
    return new MovedFile(segment, bytes, (at, length) => this.#read(segment, at, length))
  }

  async #read(segment: SegmentRange, at: number, length: number): Promise<Buffer> {
    const target = Buffer.allocUnsafeSlow(length)
    try {
      const path = this.#pathOf(segment)
      const read = await this.#handles.use(path, false, file => file.read(target, 0, length, at))
      return target.subarray(0, read)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (!DAMAGE_CODES.has(code)) throw error
      throw new MovedDamagedError(segment, `cannot be read (${code})`, { cause: error })
    }
  }

  #reportDamage(file: MovedFile, { message }: MovedDamagedError): void {
    if (this.#damaged.has(file)) return
    this.#damaged.add(file)
    this.#logger.error('LMQ2085: A file of moved messages is damaged', { reason: message })
    this.onDamage(file)
  }
}
