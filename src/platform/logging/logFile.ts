import fs from 'node:fs'
import { open, rename, rm, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { nullIfMissing } from '../files/fileProblem.ts'
import { makeDirectory } from '../files/makeDirectory.ts'
import type { LogTarget } from './logWriter.ts'

export interface LogFileLimits {
  /** Size at which a file is rotated, bytes. */
  readonly bytesMax: number
  /** Files kept for each name, including the current one. */
  readonly filesMax: number
}

/**
 * Writes to `<name>.log` and rotates it to `<name>1.log`, `<name>2.log` and so on. If the file or
 * its directory is renamed, removed or emptied (logrotate, another broker), the next lines go to a
 * new file.
 */
export class LogFile implements LogTarget {
  readonly #path: string
  readonly #limits: LogFileLimits
  #file: fs.promises.FileHandle | null = null
  #inode = 0

  constructor(path: string, limits: LogFileLimits) {
    this.#path = path
    this.#limits = limits
  }

  async append(bytes: Buffer): Promise<number> {
    try {
      const file = await this.#current()
      return (await file.write(bytes)).bytesWritten
    } catch (error) {
      await this.close().catch(() => {})
      throw error
    }
  }

  async close(): Promise<void> {
    const file = this.#file
    this.#file = null
    await file?.close()
  }

  async #current(): Promise<fs.promises.FileHandle> {
    const there = await stat(this.#path).catch(nullIfMissing)
    const isFull = there !== null && there.size >= this.#limits.bytesMax
    if (this.#file !== null && there?.ino === this.#inode && !isFull) return this.#file
    await this.close()
    if (isFull) await this.#rotate()
    await makeDirectory(dirname(this.#path))
    this.#file = await open(this.#path, 'a')
    this.#inode = (await this.#file.stat()).ino
    return this.#file
  }

  async #rotate(): Promise<void> {
    const { filesMax } = this.#limits
    await rm(this.#older(filesMax - 1), { force: true })
    for (let age = filesMax - 1; age > 0; age -= 1)
      await rename(this.#older(age - 1), this.#older(age)).catch(nullIfMissing)
  }

  /** Returns the path of a rotated file; 0 is the current one. */
  #older(age: number): string {
    return age === 0 ? this.#path : this.#path.replace(/\.log$/, `${age}.log`)
  }
}

/**
 * Standard output without Node.js' stream, which buffers everything for a slow reader and ends
 * after its first error.
 */
export const consoleTarget: LogTarget = {
  append: bytes =>
    new Promise((resolve, reject) =>
      fs.write(1, bytes, (error, written) => (error === null ? resolve(written) : reject(error)))
    ),
  close: () => Promise.resolve()
}
