/**
 * Limits the number of open files by closing the least recently used idle one. The limit is
 * exceeded only while all are in use: the oldest is then closed after its last user.
 */
import type { Disk, DiskFile } from '../../platform/index.ts'

interface CachedFile {
  readonly file: Promise<DiskFile>
  users: number
  evicted: boolean
}

export class FileCache {
  readonly #disk: Disk
  readonly #filesMax: number
  readonly #cached = new Map<string, CachedFile>()

  constructor(disk: Disk, filesMax: number) {
    this.#disk = disk
    this.#filesMax = filesMax
  }

  /**
   * Opens the file and lends it to `work`. With `create` a missing file is created; its directory
   * must exist.
   */
  async use<T>(path: string, create: boolean, work: (file: DiskFile) => Promise<T>): Promise<T> {
    const held = this.#borrow(path, create)
    try {
      return await work(await held.file)
    } catch (error) {
      // Evict a handle that failed to open, because the file may be created later.
      if (this.#cached.get(path) === held && !(await isOpen(held))) this.#cached.delete(path)
      throw error
    } finally {
      held.users -= 1
      if (held.evicted && held.users === 0) await closeQuietly(held)
    }
  }

  /** Closes the file, so that it can be deleted. */
  async drop(path: string): Promise<void> {
    const held = this.#cached.get(path)
    if (held === undefined) return
    this.#cached.delete(path)
    await this.#evict(held)
  }

  async closeAll(): Promise<void> {
    const all = [...this.#cached.values()]
    this.#cached.clear()
    for (const held of all) await this.#evict(held)
  }

  #borrow(path: string, create: boolean): CachedFile {
    let held = this.#cached.get(path)
    if (held === undefined) {
      const open = (): Promise<DiskFile> => this.#disk.open(path, { create })
      // The open must not overtake the close that frees a file descriptor for it.
      const file = this.#cached.size < this.#filesMax ? open() : this.#evictOldest().then(open)
      held = { file, users: 0, evicted: false }
      // Each user receives the error. Without users, it can be ignored.
      held.file.catch(() => {})
    } else {
      this.#cached.delete(path)
    }
    held.users += 1
    this.#cached.set(path, held)
    return held
  }

  async #evictOldest(): Promise<void> {
    for (const [path, { users }] of this.#cached) if (users === 0) return this.drop(path)
    for (const path of this.#cached.keys()) return this.drop(path)
  }

  async #evict(held: CachedFile): Promise<void> {
    held.evicted = true
    if (held.users === 0) await closeQuietly(held)
  }
}

async function isOpen(held: CachedFile): Promise<boolean> {
  try {
    await held.file
    return true
  } catch {
    return false
  }
}

async function closeQuietly(held: CachedFile): Promise<void> {
  try {
    await (await held.file).close()
  } catch {
    // The file never opened, or the system lost it: there is nothing to close.
  }
}
