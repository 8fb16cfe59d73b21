import type { SpanRead, SpanResult } from './files/spans.ts'

/** Appends may leave zeros up to the next multiple of this: the largest logical block of disks. */
export const APPEND_BLOCK_BYTES = 4096

/** Returns the end of the block that contains the byte before `position`. */
export function appendBlockEnd(position: number): number {
  return Math.ceil(position / APPEND_BLOCK_BYTES) * APPEND_BLOCK_BYTES
}

/**
 * An open file. Positions and lengths are in bytes. Errors are Node.js' system errors (`code`
 * ENOSPC, EIO …).
 */
export interface DiskFile {
  readonly path: string
  /**
   * Reads up to `length` bytes at `position` into `target` at `offset`. Resolves to the bytes read,
   * fewer only at the end of the file.
   */
  read(target: Buffer, offset: number, length: number, position: number): Promise<number>
  /** Reads in a read thread. Resolves to null if there is none, which `readSpans` handles. */
  readSpans?(read: SpanRead): Promise<SpanResult | null>
  /** Loads at most `SPAN_BYTES_MAX` into the page cache, for `readSpans`. */
  prefetch?(position: number, length: number): Promise<void>
  /**
   * Writes all buffers in order at `position`. Resolves when the operating system has them (page
   * cache).
   */
  write(buffers: readonly Buffer[], position: number): Promise<void>
  /**
   * Writes synchronously into the page cache. For a few bytes in existing blocks of a file that is
   * never appended to: takes 2 µs instead of 20 through the thread pool, but larger writes would
   * block the event loop.
   */
  writeNow(bytes: Buffer, position: number): void
  /**
   * As `write`, but resolves when these bytes are on disk (O_DSYNC on Linux, else fdatasync).
   * Earlier writes are not covered. After an error a part may have been written. A concurrent write
   * cannot take the report of its failure.
   */
  writeDurably(buffers: readonly Buffer[], position: number): Promise<void>
  /**
   * Like `writeDurably`, but bypasses the page cache if the file system supports it (O_DIRECT).
   * After these bytes the file must be empty or zero up to the next multiple of APPEND_BLOCK_BYTES,
   * because zeros may be written there. With `isCached` the bytes stay in the page cache instead.
   */
  appendDurably(buffers: readonly Buffer[], position: number, isCached?: boolean): Promise<void>
  /** Resolves when all earlier writes are on disk (fdatasync). */
  datasync(): Promise<void>
  truncate(length: number): Promise<void>
  size(): Promise<number>
  /**
   * Resolves to false if the file was deleted, moved or replaced since it was opened. Absent on
   * disks that no other program can reach.
   */
  hasName?(): Promise<boolean>
  close(): Promise<void>
}

export interface DiskSpace {
  /**
   * Used and free bytes for this process, without what the file system reserves for others, as `df`
   * counts.
   */
  totalBytes: number
  /** Bytes that this process can use. */
  freeBytes: number
  /** Files that can still be created; absent if the file system has no such limit. */
  freeInodes?: number
}

export interface FileInfo {
  name: string
  isDirectory: boolean
  bytes: number
  /** Space that it takes on disk, if that is known to differ from its length. */
  takenBytes?: number
  modifiedMs: number
}

/** Access to the file system. Paths are absolute, or relative to the process's directory. */
export interface Disk {
  /**
   * Opens a file for reading and writing. `create` creates a missing file, whose directory must
   * exist; otherwise it is ENOENT.
   */
  open(path: string, options?: { create?: boolean }): Promise<DiskFile>
  /** Creates the directory and its parents, unless they exist. */
  makeDirectory(path: string): Promise<void>
  /** Returns the entries of a directory, sorted by name; none if it is missing. */
  list(path: string): Promise<FileInfo[]>
  exists(path: string): Promise<boolean>
  readFile(path: string): Promise<Buffer>
  /**
   * Replaces the file atomically: writes and syncs a temporary file, renames it, and syncs the
   * directory. Keeps the file's mode, and a symbolic link to it. `mode`: of a new file, such as
   * 0o600 for a secret one.
   */
  writeFileAtomic(path: string, data: Buffer, mode?: number): Promise<void>
  rename(from: string, to: string): Promise<void>
  /** Deletes a file, or a directory with its content, if it exists. */
  remove(path: string): Promise<void>
  /** Makes creations, renames and deletions in this directory durable. */
  syncDirectory(path: string): Promise<void>
  space(path: string): Promise<DiskSpace>
  /**
   * Returns an identifier of the file itself, `<inode>.<birth in ns>`: it survives a restart or a
   * rename, not a copy. Birth is 0 if the file system does not record it. Empty if the file is
   * missing.
   */
  identity(path: string): Promise<string>
}
