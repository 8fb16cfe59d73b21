/** The object store interface that tiered storage needs. */
import type { BackupTarget } from '../store/index.ts'
import { isMissing, type RequestCounts } from '../store/parts.ts'

/** Names are relative to the location that the operator configured. */
export interface Bucket {
  /** Returns the first `max` names after `after` in a folder, ascending. Some may be missing. */
  list(folder: string, page?: { readonly after?: string; readonly max: number }): Promise<string[]>
  /** Rejects with BucketError, whose status is 404 if the object is missing. */
  read(name: string): Promise<Buffer>
  /**
   * Fills the buffers, one after the other, with the object's bytes from `at` on. Resolves to the
   * number of bytes, which is smaller if the object ends before. Rejects like `read`.
   */
  readInto(name: string, at: number, buffers: readonly Buffer[]): Promise<number>
  /** After a rejection, the store may damage or delete the object of this name at any time. */
  write(name: string, bytes: Buffer): Promise<void>
  /** Succeeds for a missing object too. */
  remove(name: string): Promise<void>
  /** Returns whether a removal has shown that the bucket keeps versions. */
  isVersioned?(): boolean
  /** Rejects the calls in flight, and all later ones. */
  close(): void
}

/** Code of a write whose encryption the store has not confirmed. */
export const NOT_ENCRYPTED = 'NotEncrypted'

export class BucketError extends Error {
  override readonly name = 'BucketError'
  /** HTTP status; 0 if there was no response. */
  readonly status: number
  /** S3's error code, or `NOT_ENCRYPTED`; empty without one. */
  readonly code: string

  constructor(message: string, status: number, code = '') {
    super(message)
    this.code = code
    this.status = status
  }
}

/** Copies bytes into consecutive buffers, from their byte `at` on. Returns how many fit. */
export function scatter(bytes: Buffer, buffers: readonly Buffer[], at = 0): number {
  let copied = 0
  let skipped = at
  for (const buffer of buffers) {
    if (skipped < buffer.length) copied += bytes.copy(buffer, skipped, copied)
    skipped = Math.max(0, skipped - buffer.length)
  }
  return copied
}

/** Returns one folder of a bucket. */
export function inFolder(bucket: Bucket, folder: string): BackupTarget {
  return {
    list: name => bucket.list(`${folder}/${name}`),
    read: name => bucket.read(`${folder}/${name}`),
    readInto: (name, at, buffers) => bucket.readInto(`${folder}/${name}`, at, buffers),
    write: (name, bytes) => bucket.write(`${folder}/${name}`, bytes),
    remove: name => bucket.remove(`${folder}/${name}`)
  }
}

/** Returns a bucket that adds its requests to `counts`, by the kinds that providers charge for. */
export function counted(bucket: Bucket, counts: Map<string, RequestCounts>): Bucket {
  const count = async <T>(kind: string, call: Promise<T>, bytesOf = (_: T) => 0): Promise<T> => {
    const sum = counts.get(kind) ?? { done: 0, failed: 0, bytes: 0 }
    counts.set(kind, sum)
    try {
      const result = await call
      sum.done += 1
      sum.bytes += bytesOf(result)
      return result
    } catch (error) {
      // Uploads request objects that they expect to be missing.
      if (isMissing(error)) sum.done += 1
      else sum.failed += 1
      throw error
    }
  }
  return {
    list: (folder, page) => count('LIST', bucket.list(folder, page)),
    read: name => count('GET', bucket.read(name), ({ length }) => length),
    readInto: (name, at, buffers) => count('GET', bucket.readInto(name, at, buffers), Number),
    write: (name, bytes) => count('PUT', bucket.write(name, bytes), () => bytes.length),
    remove: name => count('DELETE', bucket.remove(name)),
    isVersioned: () => bucket.isVersioned?.() === true,
    close: () => bucket.close()
  }
}
