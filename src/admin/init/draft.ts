import { dirname, join } from 'node:path'
import { type Disk, type KeyAndCertificate, readText } from '../../platform/index.ts'
import { CommandError } from '../cli/errors.ts'
import { updatedText } from './templates.ts'

const SECRET_MODE = 0o600

/** Changes of a directory, which are kept in memory until all input has been accepted. */
export class Draft {
  readonly disk: Disk
  readonly directory: string
  readonly warnings: string[] = []
  readonly #texts = new Map<string, string>()
  readonly #removed: string[] = []
  /** Former names of folders, by their new ones. */
  readonly #moves = new Map<string, string>()

  constructor(disk: Disk, directory: string) {
    this.disk = disk
    this.directory = directory
  }

  path(name: string): string {
    return join(this.directory, name)
  }

  /** Returns the text that a file will have; null if there is no such file. */
  async read(name: string): Promise<string | null> {
    const path = this.path(name.replace(/^[^/]+/, folder => this.#moves.get(folder) ?? folder))
    if (this.#texts.has(name)) return this.#texts.get(name)!
    return (await this.disk.exists(path)) ? await readText(this.disk, path) : null
  }

  async need(name: string): Promise<string> {
    const text = await this.read(name)
    if (text === null) throw new CommandError(`${this.path(name)} is missing: restore it`)
    return text
  }

  async pair(name: string): Promise<KeyAndCertificate> {
    return { key: await this.need(`${name}.key`), cert: await this.need(`${name}.pem`) }
  }

  async put(name: string, text: string): Promise<void> {
    if ((await this.read(name)) !== text) this.#texts.set(name, text)
  }

  async putPair(name: string, { key, cert }: KeyAndCertificate): Promise<void> {
    await this.put(`${name}.key`, key)
    await this.put(`${name}.pem`, cert)
  }

  /** Creates a file, or changes the lines that differ from those that were generated `before`. */
  async update(name: string, before: string | undefined, after: string): Promise<void> {
    const { text, missed } = updatedText((await this.read(name)) ?? after, before ?? after, after)
    for (const line of missed)
      this.warnings.push(`${this.path(name)} keeps a line that you edited. It should be: ${line}`)
    await this.put(name, text)
  }

  /** Creates a file, or puts the lines that were not generated `before` at its top. */
  async prepend(name: string, before: string | undefined, after: string): Promise<void> {
    const current = (await this.read(name)) ?? after
    const added = after
      .split('\n')
      .filter(line => !current.includes(line) && !before?.includes(line))
    await this.put(name, [...added, current].join('\n'))
  }

  /** Removes a file if it exists. */
  async remove(name: string): Promise<void> {
    if ((await this.read(name)) !== null) this.#removed.push(name)
  }

  /** Reserves a folder for a new machine. It takes over that of the machine that it replaces. */
  async claim(folder: string, replaced: string | undefined): Promise<void> {
    // An interrupted run has renamed it.
    if (replaced !== undefined && !(await this.disk.exists(this.path(replaced)))) return
    if (await this.disk.exists(this.path(folder)))
      throw new CommandError(`${this.path(folder)} is left from an earlier machine: move it away`)
    if (replaced !== undefined) this.#moves.set(folder, replaced)
  }

  /** Returns the names of the files that it wrote or removed. */
  async write(): Promise<string[]> {
    for (const [to, from] of this.#moves) await this.disk.rename(this.path(from), this.path(to))
    for (const name of this.#removed) await this.disk.remove(this.path(name))
    for (const [name, text] of this.#texts) {
      const mode =
        /(\.pem|^prometheus\.yml)$/.test(name) && !text.includes('KEY-') ? undefined : SECRET_MODE
      await this.disk.makeDirectory(dirname(this.path(name)))
      await this.disk.writeFileAtomic(this.path(name), Buffer.from(text), mode)
    }
    return [...this.#texts.keys(), ...this.#removed]
  }
}
