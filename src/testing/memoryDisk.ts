import { basename, dirname } from 'node:path'
import {
  type Clock,
  type Disk,
  type DiskFile,
  type DiskSpace,
  endOfTick,
  type FileInfo
} from '../platform/index.ts'
import { compareText } from '../protocol/index.ts'

/** Size of the disk. A broker rejects messages when it is nearly full. */
const CAPACITY_BYTES = 1_073_741_824

interface Content {
  readonly id: number
  /** At least `length` bytes; those after it are zero. */
  bytes: Buffer
  length: number
}

/** An in-memory disk. Its files last as long as the object. */
export class MemoryDisk implements Disk {
  readonly #clock: Clock
  readonly #files = new Map<string, Content>()
  readonly #directories = new Set(['/'])
  #ids = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async open(path: string, options?: { create?: boolean }): Promise<DiskFile> {
    await this.#tick()
    const known = this.#files.get(path)
    if (known !== undefined) return new MemoryFile(path, known, () => this.#tick())
    const canCreate = options?.create === true && this.#directories.has(dirname(path))
    if (!canCreate) throw missing(path)
    const content = { id: ++this.#ids, bytes: Buffer.alloc(0), length: 0 }
    this.#files.set(path, content)
    return new MemoryFile(path, content, () => this.#tick())
  }

  async makeDirectory(path: string): Promise<void> {
    for (let at = path; !this.#directories.has(at); at = dirname(at)) this.#directories.add(at)
  }

  async list(path: string): Promise<FileInfo[]> {
    return [...this.#directories, ...this.#files.keys()]
      .filter(name => name !== path && dirname(name) === path)
      .sort(compareText)
      .map(name => ({
        name: basename(name),
        isDirectory: this.#directories.has(name),
        bytes: this.#files.get(name)?.length ?? 0,
        modifiedMs: this.#clock.wallMs()
      }))
  }

  async exists(path: string): Promise<boolean> {
    return this.#files.has(path) || this.#directories.has(path)
  }

  async readFile(path: string): Promise<Buffer> {
    await this.#tick()
    const { bytes, length } = this.#getOrThrow(path)
    return Buffer.from(bytes.subarray(0, length))
  }

  async writeFileAtomic(path: string, data: Buffer): Promise<void> {
    await this.#tick()
    if (!this.#directories.has(dirname(path))) throw missing(path)
    this.#files.set(path, { id: ++this.#ids, bytes: Buffer.from(data), length: data.length })
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#tick()
    if (this.#directories.has(from)) {
      for (const name of this.#below(this.#directories, from)) {
        this.#directories.delete(name)
        await this.makeDirectory(to + name.slice(from.length))
      }
      for (const name of this.#below(this.#files.keys(), from)) {
        this.#move(name, to + name.slice(from.length))
      }
    } else this.#move(from, to)
  }

  async remove(path: string): Promise<void> {
    await this.#tick()
    for (const name of this.#below(this.#files.keys(), path)) this.#files.delete(name)
    for (const name of this.#below(this.#directories, path)) this.#directories.delete(name)
  }

  async syncDirectory(): Promise<void> {}

  async space(): Promise<DiskSpace> {
    let usedBytes = 0
    for (const { length } of this.#files.values()) usedBytes += length
    return { totalBytes: CAPACITY_BYTES, freeBytes: Math.max(0, CAPACITY_BYTES - usedBytes) }
  }

  async identity(path: string): Promise<string> {
    const content = this.#files.get(path)
    return content === undefined ? '' : `${content.id}.0`
  }

  #below(names: Iterable<string>, path: string): string[] {
    return [...names].filter(name => name === path || name.startsWith(`${path}/`))
  }

  #move(from: string, to: string): void {
    const content = this.#getOrThrow(from)
    this.#files.delete(from)
    this.#files.set(to, content)
  }

  #getOrThrow(path: string): Content {
    const content = this.#files.get(path)
    if (content === undefined) throw missing(path)
    return content
  }

  /**
   * As on a real disk, nothing completes in the same event loop tick, so loops over files let other
   * work run.
   */
  #tick(): Promise<void> {
    return endOfTick(this.#clock)
  }
}

class MemoryFile implements DiskFile {
  readonly path: string
  readonly #content: Content
  readonly #tick: () => Promise<void>

  constructor(path: string, content: Content, tick: () => Promise<void>) {
    this.path = path
    this.#content = content
    this.#tick = tick
  }

  async read(target: Buffer, offset: number, length: number, position: number): Promise<number> {
    await this.#tick()
    const end = Math.min(position + length, this.#content.length)
    return end <= position ? 0 : this.#content.bytes.copy(target, offset, position, end)
  }

  async write(buffers: readonly Buffer[], position: number): Promise<void> {
    await this.#tick()
    let at = position
    for (const bytes of buffers) {
      this.writeNow(bytes, at)
      at += bytes.length
    }
  }

  writeNow(bytes: Buffer, position: number): void {
    if (bytes.length === 0) return
    const end = position + bytes.length
    this.#reserve(end)
    bytes.copy(this.#content.bytes, position)
    this.#content.length = Math.max(this.#content.length, end)
  }

  writeDurably(buffers: readonly Buffer[], position: number): Promise<void> {
    return this.write(buffers, position)
  }

  appendDurably(buffers: readonly Buffer[], position: number): Promise<void> {
    return this.write(buffers, position)
  }

  datasync(): Promise<void> {
    return this.#tick()
  }

  async truncate(length: number): Promise<void> {
    await this.#tick()
    this.#reserve(length)
    this.#content.bytes.fill(0, length, this.#content.length)
    this.#content.length = length
  }

  async size(): Promise<number> {
    return this.#content.length
  }

  async close(): Promise<void> {}

  #reserve(length: number): void {
    const { bytes } = this.#content
    if (length <= bytes.length) return
    this.#content.bytes = Buffer.alloc(Math.max(length, 2 * bytes.length))
    bytes.copy(this.#content.bytes)
  }
}

function missing(path: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`ENOENT: no such file or directory, ${path}`), { code: 'ENOENT' })
}
