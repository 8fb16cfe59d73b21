import { dirname } from 'node:path'
import { crc32 } from 'node:zlib'
import {
  appendBlockEnd,
  type Disk,
  type DiskFile,
  type DiskSpace,
  type FileInfo
} from '../../src/platform/index.ts'
import { compareText } from '../../src/protocol/index.ts'
import { generator } from './generator.ts'

const SECTOR_BYTES = 512
const PAGE_BYTES = 4096

export type DiskOperation = 'open' | 'read' | 'write' | 'sync' | 'truncate' | 'directory'

export interface OperationInfo {
  readonly kind: DiskOperation
  readonly path: string
  readonly bytes: number
}

export interface MemoryDiskOptions {
  /** Decides what survives a power loss and how far an interrupted write got. */
  readonly seed?: number
  /** Later in the same thread; default setImmediate. A simulation passes its own. */
  readonly defer?: (callback: () => void) => void
  /** Limit for the sum of all file lengths; beyond it, writes fail with ENOSPC. */
  readonly capacityBytes?: number
  /** Where a kill can stop a write: after any byte (default), or at the end of a page, as on Linux. */
  readonly killedAt?: 'byte' | 'page'
}

/** Effect of a power loss on sectors that were not synced; 'random' decides for each. */
export type Unsynced = 'keep' | 'drop' | 'random'

interface Inode {
  readonly number: number
  cached: Buffer
  length: number
  durable: Buffer
  durableLength: number
  /** Sectors that differ, or may differ, from what is durable. */
  readonly dirty: Set<number>
}

interface WriteInFlight {
  readonly inode: Inode
  readonly bytes: Buffer
  readonly position: number
}

type DirectoryChange =
  | { readonly kind: 'set'; readonly path: string; readonly inode: Inode }
  | { readonly kind: 'rename'; readonly from: string; readonly path: string; readonly inode: Inode }
  | { readonly kind: 'renameDirectory'; readonly from: string; readonly path: string }
  | { readonly kind: 'delete'; readonly path: string }

interface Failure {
  readonly kind: DiskOperation
  readonly code: string
  readonly path: string
  times: number
}

/**
 * An in-memory model of a disk: a page cache, durable sectors below it, and a directory whose
 * changes become durable in order once it is synced. Directories themselves are durable
 * immediately. A process uses the view that `mount` returns. `kill` ends the process and keeps the
 * page cache; `powerLoss` discards unsynced data.
 */
export class MemoryDisk {
  capacityBytes: number
  /** Bytes of other programs, which `space` reports as used. */
  foreignBytes = 0
  /**
   * Free bytes that `space` reports; null for the capacity. Differs with a quota, which nobody sees
   * coming.
   */
  shownBytes: number | null = null
  /** Path of a file that takes no space. */
  uncountedPath: string | null = null
  /** Bytes that reads have asked for. */
  readBytes = 0
  operations = 0
  /** Called before each operation takes effect: may be slow, may throw, may kill. */
  hook: ((operation: OperationInfo) => Promise<void> | undefined) | null = null
  readonly #defer: (callback: () => void) => void
  readonly #killedAt: 'byte' | 'page'
  #random: () => number
  #generation = 0
  #inodes = 0
  #killIn = 0
  #onKilled: (() => void) | null = null
  #files = new Map<string, Inode>()
  #durableFiles = new Map<string, Inode>()
  #changes: DirectoryChange[] = []
  readonly #directories = new Set<string>(['/', '.'])
  readonly #writing = new Set<WriteInFlight>()
  #failures: Failure[] = []

  constructor(options: MemoryDiskOptions = {}) {
    this.#random = generator(options.seed ?? 1)
    this.#defer = options.defer ?? (callback => setImmediate(callback))
    this.#killedAt = options.killedAt ?? 'byte'
    this.capacityBytes = options.capacityBytes ?? Number.MAX_SAFE_INTEGER
  }

  /**
   * Returns a process's view of the disk. After `kill` or `powerLoss`, its operations never
   * complete.
   */
  mount(): Disk {
    return new Mounted(this, this.#generation)
  }

  /** The next `times` operations of this kind on paths that contain `path` fail with this code. Returns what ends it before. */
  failNext(kind: DiskOperation, code: string, { times = 1, path = '' } = {}): () => void {
    const failure = { kind, code, path, times }
    this.#failures.push(failure)
    return () => {
      failure.times = 0
    }
  }

  /** Cancels planned failures of `failNext` that have not happened yet. */
  failNoMore(): void {
    this.#failures = []
  }

  /**
   * Kills the process: its handles stop responding, and a write in progress may stop at any byte or
   * page.
   */
  kill(): void {
    this.#generation += 1
    for (const { inode, bytes, position } of this.#writing) {
      let reached = Math.floor(this.#random() * (bytes.length + 1))
      if (this.#killedAt === 'page' && reached < bytes.length) {
        reached = Math.max(0, reached - ((position + reached) % PAGE_BYTES))
      }
      this.#position(inode, bytes.subarray(0, reached), position)
    }
    this.#writing.clear()
    this.#failures = []
    this.#killIn = 0
  }

  /** Kills in the middle of the n-th operation from now on; `killed` is called after it. */
  killAt(operations: number, killed: () => void): void {
    this.#killIn = operations
    this.#onKilled = killed
  }

  /** The machine loses power: sectors and directory changes that were not synced are kept or lost. */
  powerLoss(unsynced: Unsynced = 'random'): void {
    this.kill()
    const survives = (): boolean =>
      unsynced === 'random' ? this.#random() < 0.5 : unsynced === 'keep'
    const kept = unsynced === 'random' ? Math.floor(this.#random() * (this.#changes.length + 1)) : 0
    const changes = unsynced === 'keep' ? this.#changes : this.#changes.slice(0, kept)
    for (const change of changes) applyChange(this.#durableFiles, change)
    this.#changes = []
    const inodes = new Set([...this.#files.values(), ...this.#durableFiles.values()])
    for (const inode of inodes) loseSectors(inode, survives)
    this.#files = new Map(this.#durableFiles)
    // A rename that went lost brings its directories back.
    for (const path of this.#files.keys()) this.makeDirectory(dirname(path))
  }

  /** Replaces the disk with an empty one. Call it only while no process runs. */
  wipe(): void {
    this.kill()
    this.#files = new Map()
    this.#durableFiles = new Map()
    this.#changes = []
    this.#directories.clear()
    for (const directory of ['/', '.']) this.#directories.add(directory)
  }

  /** Flips bits of a byte, in the page cache and below it. */
  corrupt(path: string, position: number, mask = 0x40): void {
    const inode = this.#must(path)
    if (position >= inode.length) throw new RangeError(`${path} has ${inode.length} bytes`)
    inode.cached[position]! ^= mask
    if (position < inode.durableLength) inode.durable[position]! ^= mask
  }

  /** Writes bytes directly into a file, bypassing the process. */
  overwrite(path: string, position: number, bytes: Buffer): void {
    const inode = this.#must(path)
    this.#position(inode, bytes, position)
    this.flush(inode, snapshot(inode))
  }

  /** Truncates a file directly, bypassing the process. */
  shorten(path: string, length: number): void {
    const inode = this.#must(path)
    this.truncate(inode, length)
    this.flush(inode, snapshot(inode))
  }

  delete(path: string): void {
    this.#files.delete(path)
    this.#durableFiles.delete(path)
  }

  contents(path: string): Buffer {
    const inode = this.#must(path)
    return Buffer.from(inode.cached.subarray(0, inode.length))
  }

  /** CRC-32 of what the file has there, below the page cache or in it; null when it is shorter. */
  crcAt(path: string, position: number, length: number, durable: boolean): number | null {
    const inode = (durable ? this.#durableFiles : this.#files).get(path)
    if (inode === undefined) return null
    const end = position + length
    if (end > (durable ? inode.durableLength : inode.length)) return null
    return crc32((durable ? inode.durable : inode.cached).subarray(position, end))
  }

  paths(): string[] {
    return [...this.#files.keys()].sort(compareText)
  }

  usedBytes(): number {
    let sum = 0
    for (const inode of this.#files.values()) sum += inode.length
    return sum - (this.#files.get(this.uncountedPath ?? '')?.length ?? 0)
  }

  /** Runs one operation of a process in a later tick, unless the process was killed by then. */
  async operate<T>(
    generation: number,
    operation: OperationInfo,
    effect: () => T,
    inFlight: WriteInFlight | null = null
  ): Promise<T> {
    if (generation !== this.#generation) return never()
    if (inFlight !== null) this.#writing.add(inFlight)
    this.operations += 1
    try {
      await new Promise<void>(resolve => this.#defer(resolve))
      await this.hook?.(operation)
      if (this.#killIn > 0 && --this.#killIn === 0) {
        this.kill()
        this.#onKilled?.()
      }
      if (generation !== this.#generation) return await never()
      this.#failIfPlanned(operation)
      return effect()
    } finally {
      if (inFlight !== null) this.#writing.delete(inFlight)
    }
  }

  /** Runs the operation without interruption. It has no effect for a process that was killed. */
  operateNow(generation: number, kind: DiskOperation, path: string, effect: () => void): void {
    if (generation !== this.#generation) return
    this.operations += 1
    this.#failIfPlanned({ kind, path, bytes: 0 })
    effect()
  }

  open(path: string, create: boolean): Inode {
    const found = this.#files.get(path)
    if (found !== undefined) return found
    if (!create || !this.#directories.has(dirname(path))) throw systemError('ENOENT', 'open', path)
    this.#inodes += 1
    const inode: Inode = {
      number: this.#inodes,
      cached: Buffer.alloc(0),
      length: 0,
      durable: Buffer.alloc(0),
      durableLength: 0,
      dirty: new Set()
    }
    this.#change({ kind: 'set', path, inode })
    return inode
  }

  read(inode: Inode, target: Buffer, offset: number, length: number, position: number): number {
    this.readBytes += length
    const end = Math.min(position + length, inode.length)
    return end <= position ? 0 : inode.cached.copy(target, offset, position, end)
  }

  write(inode: Inode, bytes: Buffer, position: number, path: string): void {
    const growth = Math.max(0, position + bytes.length - inode.length)
    const isLimited = this.capacityBytes < Number.MAX_SAFE_INTEGER
    const free = isLimited && growth > 0 ? this.capacityBytes - this.usedBytes() : growth
    if (growth > free) {
      this.#position(
        inode,
        bytes.subarray(0, Math.max(0, inode.length + free - position)),
        position
      )
      throw systemError('ENOSPC', 'write', path)
    }
    this.#position(inode, bytes, position)
  }

  truncate(inode: Inode, length: number): void {
    if (length < inode.length) {
      inode.cached.fill(0, length, inode.length)
      for (let at = length; at < inode.length; at += SECTOR_BYTES) inode.dirty.add(sectorOf(at))
      inode.dirty.add(sectorOf(inode.length - 1))
    }
    inode.cached = grown(inode.cached, length)
    inode.length = length
  }

  makeDirectory(path: string): void {
    for (let at = path; !this.#directories.has(at); at = dirname(at)) this.#directories.add(at)
  }

  list(path: string): FileInfo[] {
    const infos: FileInfo[] = []
    for (const [file, inode] of this.#files) {
      if (!isIn(path, file)) continue
      infos.push({
        name: file.slice(path.length + 1),
        isDirectory: false,
        bytes: inode.length,
        modifiedMs: 0
      })
    }
    for (const directory of this.#directories) {
      if (directory === path || dirname(directory) !== path) continue
      const name = directory.slice(path.length + 1)
      infos.push({ name, isDirectory: true, bytes: 0, modifiedMs: 0 })
    }
    return infos.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  exists(path: string): boolean {
    return this.#files.has(path) || this.#directories.has(path)
  }

  rename(from: string, to: string): void {
    if (!this.#files.has(from) && this.#directories.has(from)) {
      this.#change({ kind: 'renameDirectory', from, path: to })
      for (const directory of [...this.#directories]) {
        if (directory !== from && !directory.startsWith(`${from}/`)) continue
        this.#directories.delete(directory)
        this.makeDirectory(to + directory.slice(from.length))
      }
      return
    }
    const inode = this.#must(from)
    this.#change({ kind: 'rename', from, path: to, inode })
  }

  remove(path: string): void {
    if (this.#files.has(path)) {
      this.#change({ kind: 'delete', path })
      return
    }
    for (const file of [...this.#files.keys()]) {
      if (file.startsWith(`${path}/`)) this.#change({ kind: 'delete', path: file })
    }
    for (const directory of [...this.#directories]) {
      if (directory === path || directory.startsWith(`${path}/`))
        this.#directories.delete(directory)
    }
  }

  syncDirectory(path: string): void {
    let later: DirectoryChange[] = []
    for (const change of this.#changes) {
      if (!isIn(path, change.path)) {
        later.push(change)
        continue
      }
      applyChange(this.#durableFiles, change)
      // Earlier changes in a directory of the same name do not affect the new one.
      if (change.kind === 'renameDirectory')
        later = later.filter(before => !before.path.startsWith(`${change.path}/`))
    }
    this.#changes = later
  }

  #change(change: DirectoryChange): void {
    applyChange(this.#files, change)
    this.#changes.push(change)
  }

  #position(inode: Inode, bytes: Buffer, position: number): void {
    if (bytes.length === 0) return
    const end = position + bytes.length
    inode.cached = grown(inode.cached, end)
    bytes.copy(inode.cached, position)
    for (let at = position; at < end; at += SECTOR_BYTES) inode.dirty.add(sectorOf(at))
    inode.dirty.add(sectorOf(end - 1))
    inode.length = Math.max(inode.length, end)
  }

  flush(inode: Inode, taken: Snapshot): void {
    inode.durable = grown(inode.durable, taken.length)
    for (const [position, bytes] of taken.runs) {
      bytes.copy(inode.durable, position)
      const isSame = (from: number, to: number): boolean =>
        bytes.compare(inode.cached, position + from, position + to, from, to) === 0
      const isAllSame = isSame(0, bytes.length)
      for (let at = 0; at < bytes.length; at += SECTOR_BYTES)
        if (isAllSame || isSame(at, at + SECTOR_BYTES)) inode.dirty.delete(sectorOf(position + at))
    }
    inode.durableLength = Math.max(inode.durableLength, taken.length)
  }

  identity(path: string): string {
    const inode = this.#files.get(path)
    return inode === undefined ? '' : `${inode.number}.0`
  }

  #must(path: string): Inode {
    const inode = this.#files.get(path)
    if (inode === undefined) throw systemError('ENOENT', 'open', path)
    return inode
  }

  #failIfPlanned({ kind, path }: OperationInfo): void {
    const failure = this.#failures.find(
      f => f.kind === kind && f.times > 0 && path.includes(f.path)
    )
    if (failure === undefined) return
    failure.times -= 1
    throw systemError(failure.code, kind, path)
  }
}

interface Snapshot {
  readonly length: number
  readonly sectors: readonly number[]
  /** Bytes of adjacent sectors, by position. */
  readonly runs: Map<number, Buffer>
}

class Mounted implements Disk {
  readonly #disk: MemoryDisk
  readonly #generation: number

  constructor(disk: MemoryDisk, generation: number) {
    this.#disk = disk
    this.#generation = generation
  }

  #run<T>(kind: DiskOperation, path: string, effect: () => T): Promise<T> {
    return this.#disk.operate(this.#generation, { kind, path, bytes: 0 }, effect)
  }

  async open(path: string, options?: { create?: boolean }): Promise<DiskFile> {
    const inode = await this.#run('open', path, () =>
      this.#disk.open(path, options?.create === true)
    )
    return new MountedFile(this.#disk, this.#generation, path, inode)
  }

  makeDirectory(path: string): Promise<void> {
    return this.#run('directory', path, () => this.#disk.makeDirectory(path))
  }
  list(path: string): Promise<FileInfo[]> {
    return this.#run('directory', path, () => this.#disk.list(path))
  }
  exists(path: string): Promise<boolean> {
    return this.#run('directory', path, () => this.#disk.exists(path))
  }
  readFile(path: string): Promise<Buffer> {
    return this.#run('read', path, () => this.#disk.contents(path))
  }

  async writeFileAtomic(path: string, data: Buffer): Promise<void> {
    const side = `${path}.tmp`
    const file = await this.open(side, { create: true })
    await file.truncate(0)
    await file.write([data], 0)
    await file.datasync()
    await file.close()
    await this.rename(side, path)
    await this.syncDirectory(dirname(path))
  }

  rename(from: string, to: string): Promise<void> {
    return this.#run('directory', from, () => this.#disk.rename(from, to))
  }
  remove(path: string): Promise<void> {
    return this.#run('directory', path, () => this.#disk.remove(path))
  }
  syncDirectory(path: string): Promise<void> {
    return this.#run('sync', path, () => this.#disk.syncDirectory(path))
  }
  space(path: string): Promise<DiskSpace> {
    return this.#run('directory', path, () => {
      const totalBytes = this.#disk.shownBytes ?? this.#disk.capacityBytes
      return {
        totalBytes,
        freeBytes: Math.max(0, totalBytes - this.#disk.usedBytes() - this.#disk.foreignBytes)
      }
    })
  }
  identity(path: string): Promise<string> {
    return Promise.resolve(this.#disk.identity(path))
  }
}

class MountedFile implements DiskFile {
  readonly path: string
  readonly #disk: MemoryDisk
  readonly #generation: number
  readonly #inode: Inode
  #closed = false

  constructor(disk: MemoryDisk, generation: number, path: string, inode: Inode) {
    this.#disk = disk
    this.#generation = generation
    this.path = path
    this.#inode = inode
  }

  #run<T>(kind: DiskOperation, bytes: number, effect: () => T, write?: WriteInFlight): Promise<T> {
    if (this.#closed) return Promise.reject(systemError('EBADF', kind, this.path))
    return this.#disk.operate(this.#generation, { kind, path: this.path, bytes }, effect, write)
  }

  read(target: Buffer, offset: number, length: number, position: number): Promise<number> {
    return this.#run('read', length, () =>
      this.#disk.read(this.#inode, target, offset, length, position)
    )
  }

  write(buffers: readonly Buffer[], position: number): Promise<void> {
    const bytes = Buffer.concat(buffers)
    const inFlight = { inode: this.#inode, bytes, position }
    const effect = (): void => this.#disk.write(this.#inode, bytes, position, this.path)
    return this.#run('write', bytes.length, effect, inFlight)
  }

  writeNow(bytes: Buffer, position: number): void {
    if (this.#closed) throw systemError('EBADF', 'write', this.path)
    this.#disk.operateNow(this.#generation, 'write', this.path, () =>
      this.#disk.write(this.#inode, bytes, position, this.path)
    )
  }

  /**
   * Two operations: a crash or an error may occur between them, as it may within a real disk's
   * single operation.
   */
  async writeDurably(buffers: readonly Buffer[], position: number): Promise<void> {
    await this.write(buffers, position)
    await this.#sync(snapshot(this.#inode, position, endOf(buffers, position)))
  }

  /** With the zeros that a direct write leaves in its last block. */
  async appendDurably(buffers: readonly Buffer[], position: number): Promise<void> {
    const end = endOf(buffers, position)
    const padding = Buffer.alloc(appendBlockEnd(end) - end)
    const behind = this.#inode.cached.subarray(end, end + padding.length)
    if (!behind.equals(padding.subarray(0, behind.length))) {
      throw new Error(`${this.path}: bytes behind an append that ends at ${end} are not zero`)
    }
    await this.writeDurably([...buffers, padding], position)
  }

  datasync(): Promise<void> {
    return this.#sync(snapshot(this.#inode))
  }

  /** As on Linux, a failure leaves the pages clean: they read well, and no later sync writes them. */
  async #sync(taken: Snapshot): Promise<void> {
    try {
      await this.#run('sync', 0, () => this.#disk.flush(this.#inode, taken))
    } catch (error) {
      for (const sector of taken.sectors) this.#inode.dirty.delete(sector)
      throw error
    }
  }
  truncate(length: number): Promise<void> {
    return this.#run('truncate', 0, () => this.#disk.truncate(this.#inode, length))
  }
  size(): Promise<number> {
    return this.#run('read', 0, () => this.#inode.length)
  }
  async close(): Promise<void> {
    await this.#run('open', 0, () => {})
    this.#closed = true
  }
}

const endOf = (buffers: readonly Buffer[], position: number): number =>
  buffers.reduce((end, { length }) => end + length, position)

/** Returns whether `path` is directly in `directory`, mostly without the slow `dirname`. */
const isIn = (directory: string, path: string): boolean =>
  (directory.length === 1 || path[directory.length] === '/') && dirname(path) === directory

const sectorOf = (position: number): number => Math.floor(position / SECTOR_BYTES)

/** Returns what a sync of the bytes from `from` to `to` would write to the disk. Default: all. */
function snapshot(inode: Inode, from = 0, to = inode.length): Snapshot {
  const sectors: number[] = []
  const { dirty, cached } = inode
  const first = sectorOf(from)
  const end = sectorOf(to + SECTOR_BYTES - 1)
  // Zeros written ahead of a log leave many dirty sectors, of which a write brings along few.
  if (end - first < dirty.size) {
    for (let sector = first; sector < end; sector++) if (dirty.has(sector)) sectors.push(sector)
  } else {
    for (const sector of dirty) if (sector >= first && sector < end) sectors.push(sector)
  }
  const runs = new Map<number, Buffer>()
  for (let start = 0, next = 1; start < sectors.length; next++) {
    if (sectors[next] === sectors[next - 1]! + 1) continue
    const at = sectors[start]! * SECTOR_BYTES
    runs.set(at, Buffer.from(cached.subarray(at, at + (next - start) * SECTOR_BYTES)))
    start = next
  }
  return { length: Math.max(inode.durableLength, to), sectors, runs }
}

function loseSectors(inode: Inode, survives: () => boolean): void {
  const before = grown(Buffer.from(inode.durable), inode.length)
  const length = survives() ? inode.length : inode.durableLength
  for (const sector of inode.dirty) {
    if (!survives()) continue
    const at = sector * SECTOR_BYTES
    inode.cached.copy(before, at, at, Math.min(at + SECTOR_BYTES, inode.cached.length))
  }
  before.fill(0, Math.min(length, before.length))
  inode.durable = before
  inode.durableLength = length
  inode.cached = Buffer.from(before)
  inode.length = length
  inode.dirty.clear()
}

/** Returns the same buffer or a larger copy: whole sectors, padded with zeros. */
function grown(buffer: Buffer, length: number): Buffer {
  if (buffer.length >= length) return buffer
  const expected = Math.max(length, Math.min(buffer.length * 2, buffer.length + 4_194_304))
  const larger = Buffer.alloc(Math.ceil(expected / SECTOR_BYTES) * SECTOR_BYTES)
  buffer.copy(larger)
  return larger
}

function applyChange(files: Map<string, Inode>, change: DirectoryChange): void {
  if (change.kind === 'renameDirectory') {
    const { from, path } = change
    // Files below the new name become unreachable.
    for (const file of [...files.keys()]) if (file.startsWith(`${path}/`)) files.delete(file)
    for (const [file, inode] of [...files]) {
      if (!file.startsWith(`${from}/`)) continue
      files.delete(file)
      files.set(path + file.slice(from.length), inode)
    }
    return
  }
  if (change.kind === 'rename') files.delete(change.from)
  if (change.kind === 'delete') files.delete(change.path)
  else files.set(change.path, change.inode)
}

function systemError(code: string, operation: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${operation} '${path}'`), { code, path })
}

function never<T>(): Promise<T> {
  return new Promise(() => {})
}
