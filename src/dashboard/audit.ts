import { z } from 'zod'
import { type Disk, type DiskFile, Mutex } from '../platform/index.ts'
import { tryParseJson } from '../protocol/index.ts'

/** Size at which the file is rotated, bytes. One older file is kept. */
const FILE_BYTES_MAX = 16 * 1024 * 1024
/** Maximum number of entries that the page shows. */
const RECENT_MAX = 1_000
const READ_BYTES_MAX = 1024 * 1024

export const auditEntry = z.object({
  atMs: z.number().describe('ms since 1970'),
  user: z.string(),
  action: z.string(),
  effect: z.array(z.string()).readonly().describe('sentences that name the effect'),
  chinese: z.array(z.string()).readonly().optional().describe('the same in Chinese'),
  commands: z.array(z.string()).readonly().describe('command lines that do the same'),
  outcome: z.string().describe('started, done, or the reason of a failure')
})
export type AuditEntry = Readonly<z.output<typeof auditEntry>>

/**
 * The log of all changes made through the console. It has one JSON object per line, written before
 * an action starts and after it ends.
 */
export class Audit {
  readonly #disk: Disk
  readonly #path: string
  readonly #recent: AuditEntry[] = []
  #file: DiskFile | null = null
  #position = 0
  readonly #mutex = new Mutex()

  private constructor(disk: Disk, path: string) {
    this.#disk = disk
    this.#path = path
  }

  /** Opens `audit.log` in a directory, which is created with the first entry. */
  static async open(disk: Disk, directory: string): Promise<Audit> {
    const audit = new Audit(disk, `${directory}/audit.log`)
    if (await disk.exists(audit.#path)) await audit.#load()
    return audit
  }

  /** The newest entries, newest first. */
  get recent(): readonly AuditEntry[] {
    return this.#recent.toReversed()
  }

  /** Resolves when the entry is on the disk. Rejects with the system error. */
  write(entry: AuditEntry): Promise<void> {
    return this.#mutex.run(async () => {
      const line = Buffer.from(`${JSON.stringify(entry)}\n`)
      const file = await this.#current(line.length)
      await file.writeDurably([line], this.#position)
      this.#position += line.length
      this.#remember(entry)
    })
  }

  async close(): Promise<void> {
    await this.#mutex.settled()
    await this.#file?.close()
    this.#file = null
  }

  async #current(bytes: number): Promise<DiskFile> {
    if (this.#file !== null && this.#position + bytes > FILE_BYTES_MAX) {
      await this.#file.close()
      this.#file = null
      await this.#disk.rename(this.#path, this.#path.replace(/\.log$/, '1.log'))
    }
    if (this.#file === null) {
      await this.#disk.makeDirectory(this.#path.replace(/\/[^/]*$/, ''))
      this.#file = await this.#disk.open(this.#path, { create: true })
      this.#position = await this.#file.size()
    }
    return this.#file
  }

  async #load(): Promise<void> {
    const file = await this.#disk.open(this.#path)
    try {
      const size = await file.size()
      const bytes = Buffer.alloc(Math.min(size, READ_BYTES_MAX))
      await file.read(bytes, 0, bytes.length, size - bytes.length)
      // The first line may be incomplete, and so may the last after a power loss.
      for (const line of bytes.toString('utf8').split('\n')) {
        const entry = auditEntry.safeParse(tryParseJson(line))
        if (entry.success) this.#remember(entry.data)
      }
    } finally {
      await file.close()
    }
  }

  #remember(entry: AuditEntry): void {
    this.#recent.push(entry)
    if (this.#recent.length > RECENT_MAX) this.#recent.shift()
  }
}
