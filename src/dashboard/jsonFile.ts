import type { z } from 'zod'
import { type Disk, readText } from '../platform/index.ts'

/** A JSON file of the console, which is written as a whole. */
export class JsonFile<T> {
  readonly #disk: Disk
  readonly #path: string
  readonly #shape: z.ZodType<T>

  constructor(disk: Disk, path: string, shape: z.ZodType<T>) {
    this.#disk = disk
    this.#path = path
    this.#shape = shape
  }

  /** Returns null if there is no file. Rejects if it is malformed. */
  async read(): Promise<T | null> {
    if (!(await this.#disk.exists(this.#path))) return null
    try {
      return this.#shape.parse(JSON.parse(await readText(this.#disk, this.#path)))
    } catch (error) {
      throw new Error(`${this.#path} cannot be read: delete it, and enter its content again`, {
        cause: error
      })
    }
  }

  async write(value: T): Promise<void> {
    await this.#disk.makeDirectory(this.#path.replace(/\/[^/]*$/, ''))
    await this.#disk.writeFileAtomic(this.#path, Buffer.from(JSON.stringify(value)))
  }
}
