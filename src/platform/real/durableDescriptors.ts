import fs from 'node:fs'
import process from 'node:process'
import { promisify } from 'node:util'

/**
 * Whether a write with O_DSYNC also empties the drive's cache. On macOS only F_FULLFSYNC does
 * (fsync(2), fcntl(2)), and libuv uses it for fsync and fdatasync.
 */
export const FLUSHES_WRITES = process.platform === 'linux'

/**
 * The descriptors for durable writes to one file through the page cache, one for each write in
 * progress.
 *
 * Linux reports a failed writeback once for each open file, to whichever sync ends first. If the
 * log shared a descriptor with the zeros that are written ahead of it, the zeros could get the
 * error for the log's pages, and the lost entries would be acknowledged.
 */
export class DurableDescriptors {
  readonly #path: string
  readonly #idle: number[] = []
  /** The writes that have a descriptor. */
  readonly #writes = new Set<Promise<void>>()
  #isClosed = false

  constructor(path: string) {
    this.#path = path
  }

  /** Runs `write`, and resolves when its bytes are on disk. Rejects with the disk's error. */
  async use(write: (descriptor: number) => Promise<void>): Promise<void> {
    let descriptor = this.#idle.pop()
    try {
      descriptor ??= await this.#open()
    } catch (error) {
      // A process without free descriptors continues with those that it has.
      while (this.#idle.length === 0 && this.#writes.size > 0)
        await Promise.race(this.#writes).catch(() => {}) // Its own caller gets the error.
      descriptor = this.#idle.pop()
      if (descriptor === undefined) throw error
    }
    const written = this.#writeWith(descriptor, write)
    this.#writes.add(written)
    try {
      await written
    } finally {
      this.#writes.delete(written)
    }
  }

  async #writeWith(
    descriptor: number,
    write: (descriptor: number) => Promise<void>
  ): Promise<void> {
    try {
      await write(descriptor)
      if (!FLUSHES_WRITES) await promisify(fs.fdatasync)(descriptor)
    } finally {
      this.#idle.push(descriptor)
      if (this.#isClosed) await this.close()
    }
  }

  #open(): Promise<number> {
    const { O_WRONLY, O_DSYNC } = fs.constants
    return promisify(fs.open)(this.#path, FLUSHES_WRITES ? O_WRONLY | O_DSYNC : O_WRONLY)
  }

  /** Closes the descriptors. One that is in use is closed when its write has ended. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const descriptor of this.#idle.splice(0)) await promisify(fs.close)(descriptor)
  }
}
