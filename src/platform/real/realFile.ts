/** An open file of the machine's file system. Only servers have one. */
import fs from 'node:fs'
import { promisify } from 'node:util'
import type { DiskFile } from '../disk.ts'
import { loadNativeCrc32 } from '../files/checksum.ts'
import { nullIfMissing } from '../files/fileProblem.ts'
import { SPAN_BYTES_MAX, type SpanRead, type SpanResult } from '../files/spans.ts'
import type { Logger } from '../logger.ts'
import { FairSemaphore } from '../time/fairSemaphore.ts'
import { DirectFile, NoDirectWrites } from './directFile.ts'
import { DurableDescriptors, FLUSHES_WRITES } from './durableDescriptors.ts'
import { ReadThreads } from './readThreads.ts'

/** Reads in Node.js' thread pool, which has 8 threads (bin/runserver.sh). Writes get the rest. */
const POOL_READS_MAX = 4
/** Files take turns. */
const poolReads = new FairSemaphore(POOL_READS_MAX)
let readThreads: ReadThreads | null = null
/** The target of all prefetches. */
let discarded: Buffer | undefined

/** Prepares the process for reading a store: with threads that run `program`, and a fast CRC. */
export async function useReadThreads(program: URL, logger: Logger): Promise<void> {
  await loadNativeCrc32()
  readThreads = await ReadThreads.open(program, logger)
}

/** Maximum number of buffers in one `writev` (IOV_MAX on Linux). */
const BUFFERS_PER_WRITE_MAX = 1024

/** See `Disk.open`. */
export async function openFile(path: string, mayCreate: boolean): Promise<DiskFile> {
  const { O_RDWR, O_CREAT } = fs.constants
  return new RealFile(path, await openDescriptor(path, mayCreate ? O_RDWR | O_CREAT : O_RDWR))
}

class RealFile implements DiskFile {
  readonly path: string
  readonly #descriptor: number
  readonly #durable: DurableDescriptors
  /** Opened by the first direct append; resolves to null if that is not supported. */
  #direct: Promise<DirectFile | null> | null = null
  #directDescriptor: number | null = null
  /** Whether writes bypass the page cache. The latest append decides that for all of them. */
  #isDirect = false
  readonly #writes = new Set<Promise<void>>()
  #isClosed = false

  constructor(path: string, descriptor: number) {
    this.path = path
    this.#descriptor = descriptor
    this.#durable = new DurableDescriptors(path)
  }

  read(target: Buffer, offset: number, length: number, position: number): Promise<number> {
    const inPool = (): Promise<number> =>
      poolReads.run(this.path, () => this.#read(target, offset, length, position))
    if (readThreads === null || this.#isClosed) return inPool()
    const range = target.subarray(offset, offset + length)
    return readThreads.read(this.#descriptor, range, position, inPool)
  }

  readSpans(read: SpanRead): Promise<SpanResult | null> {
    return readThreads?.readSpans(this.#descriptor, read) ?? Promise.resolve(null)
  }

  async prefetch(position: number, length: number): Promise<void> {
    // Only the threads can tell whether a read has missed the page cache.
    if (readThreads === null) return
    discarded ??= Buffer.allocUnsafeSlow(SPAN_BYTES_MAX)
    await this.read(discarded, 0, length, position)
  }

  async #read(target: Buffer, offset: number, length: number, position: number): Promise<number> {
    let done = 0
    while (done < length) {
      // Another file may have got the descriptor while this read was queued.
      if (this.#isClosed)
        throw Object.assign(new Error(`${this.path} is closed`), { code: 'EBADF' })
      const count = await this.#readOnce(target, offset + done, length - done, position + done)
      if (count === 0) break
      done += count
    }
    return done
  }

  write(buffers: readonly Buffer[], position: number): Promise<void> {
    return this.#tracked(this.#write('write', false, buffers, position))
  }

  writeNow(bytes: Buffer, position: number): void {
    let done = 0
    while (done < bytes.length) {
      const left = bytes.length - done
      done += fs.writeSync(this.#descriptor, bytes, done, left, position + done)
    }
  }

  writeDurably(buffers: readonly Buffer[], position: number): Promise<void> {
    return this.#tracked(this.#write('write', true, buffers, position))
  }

  async appendDurably(
    buffers: readonly Buffer[],
    position: number,
    isCached = false
  ): Promise<void> {
    // The writeback of a page would overwrite a concurrent direct write with old data.
    while (this.#isDirect === isCached && this.#writes.size > 0)
      await Promise.allSettled(this.#writes)
    this.#isDirect = !isCached
    await this.#tracked(this.#write('append', true, buffers, position))
  }

  async #write(
    how: 'write' | 'append',
    isDurable: boolean,
    buffers: readonly Buffer[],
    position: number
  ): Promise<void> {
    if (this.#isDirect && (await this.#wroteDirectly(how, buffers, position))) return
    if (this.#direct !== null) (await this.#direct)?.clearCache()
    if (isDurable) await this.#durable.use(own => this.#writeAll(own, buffers, position))
    else await this.#writeAll(this.#descriptor, buffers, position)
  }

  #tracked(write: Promise<void>): Promise<void> {
    this.#writes.add(write)
    return write.finally(() => this.#writes.delete(write))
  }

  async #openDirect(): Promise<DirectFile | null> {
    const { O_WRONLY, O_DSYNC, O_DIRECT } = fs.constants
    if (!FLUSHES_WRITES) return null
    try {
      this.#directDescriptor = await openDescriptor(this.path, O_WRONLY | O_DSYNC | O_DIRECT)
    } catch (error) {
      // The file system does not support it.
      if ((error as NodeJS.ErrnoException).code === 'EINVAL') return null
      this.#direct = null
      throw error
    }
    return new DirectFile(this.#directDescriptor, this.#read.bind(this))
  }

  /** Returns false, without having written, if direct writes are not supported. */
  async #wroteDirectly(
    how: 'write' | 'append',
    buffers: readonly Buffer[],
    position: number
  ): Promise<boolean> {
    this.#direct ??= this.#openDirect()
    const direct = await this.#direct
    if (direct === null) return false
    try {
      await direct[how](buffers, position)
      return true
    } catch (error) {
      if (!(error instanceof NoDirectWrites)) throw error
      this.#direct = Promise.resolve(null)
      return false
    }
  }

  async #writeAll(descriptor: number, buffers: readonly Buffer[], position: number): Promise<void> {
    let rest = buffers
    let at = position
    while (rest.length > 0) {
      const part = rest.length > BUFFERS_PER_WRITE_MAX ? rest.slice(0, BUFFERS_PER_WRITE_MAX) : rest
      const written = await this.#writeOnce(descriptor, part, at)
      at += written
      rest = skipBytes(rest, written)
    }
  }

  datasync(): Promise<void> {
    return new Promise((resolve, reject) =>
      fs.fdatasync(this.#descriptor, error => (error ? reject(error) : resolve()))
    )
  }

  async truncate(length: number): Promise<void> {
    const direct = await this.#direct
    direct?.clearCache()
    await promisify(fs.ftruncate)(this.#descriptor, length)
  }

  async size(): Promise<number> {
    return (await promisify(fs.fstat)(this.#descriptor)).size
  }

  async hasName(): Promise<boolean> {
    const open = await promisify(fs.fstat)(this.#descriptor, { bigint: true })
    const named = await fs.promises.stat(this.path, { bigint: true }).catch(nullIfMissing)
    return named?.ino === open.ino && named.dev === open.dev
  }

  async close(): Promise<void> {
    const closeDescriptor = promisify(fs.close)
    await this.#durable.close()
    if (this.#directDescriptor !== null) await closeDescriptor(this.#directDescriptor)
    this.#isClosed = true
    await closeDescriptor(this.#descriptor)
  }

  #readOnce(target: Buffer, offset: number, length: number, position: number): Promise<number> {
    return new Promise((resolve, reject) =>
      fs.read(this.#descriptor, target, offset, length, position, (error, count) =>
        error ? reject(error) : resolve(count)
      )
    )
  }

  #writeOnce(descriptor: number, buffers: readonly Buffer[], position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      const done = (error: Error | null, written: number): void =>
        error ? reject(error) : resolve(written)
      if (buffers.length === 1) {
        const only = buffers[0]!
        fs.write(descriptor, only, 0, only.length, position, done)
      } else {
        fs.writev(descriptor, buffers as Buffer[], position, done)
      }
    })
  }
}

/** Returns the rest of `buffers` after their first `bytes` bytes. */
function skipBytes(buffers: readonly Buffer[], bytes: number): readonly Buffer[] {
  let left = bytes
  let first = 0
  while (first < buffers.length && left >= buffers[first]!.length) {
    left -= buffers[first]!.length
    first += 1
  }
  if (first === buffers.length) return []
  const rest = buffers.slice(first)
  if (left > 0) rest[0] = rest[0]!.subarray(left)
  return rest
}

function openDescriptor(path: string, flags: number): Promise<number> {
  return promisify(fs.open)(path, flags, 0o644)
}
