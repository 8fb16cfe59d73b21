import { type Disk, editText, Mutex, replaceFile } from '../../platform/index.ts'
import { changePropertiesFile } from '../../protocol/index.ts'
import type { ChangedSettings } from './changedSettings.ts'

/** The file given with `-c` cannot be read or written. The change itself is in effect. */
export class ConfigFileError extends Error {
  readonly code = 'LMQ_CONFIG_FILE'

  constructor(path: string, options: { cause: unknown }) {
    const { code } = options.cause as NodeJS.ErrnoException
    const reason = code ?? String(options.cause)
    super(`Changed until the next start only: ${path} cannot be written (${reason}).`, options)
    this.name = 'ConfigFileError'
  }
}

/**
 * Writes changes of a running broker to its properties file, so that they survive a restart.
 * RocketMQ rewrites the whole file; here only the changed lines are replaced, and comments are
 * kept.
 */
export class ConfigFile {
  readonly path: string
  /** Receives the changes too, if this file is generated at each start. */
  kept: ChangedSettings | null = null
  readonly #disk: Disk
  /** Changes of a failed write, included in the next one. */
  readonly #pending = new Map<string, string>()
  readonly #mutex = new Mutex()

  constructor(path: string, disk: Disk) {
    this.path = path
    this.#disk = disk
  }

  /**
   * Resolves when the file with all these values is on disk. One write at a time. Rejects with
   * ConfigFileError.
   */
  save(changes: Iterable<readonly [string, string]>): Promise<void> {
    for (const [key, value] of changes) this.#pending.set(key, value)
    return this.#mutex.run(() => this.#write())
  }

  async #write(): Promise<void> {
    if (this.#pending.size === 0) return
    const changes = [...this.#pending]
    await this.kept?.save(changes).catch((error: unknown) => {
      throw new ConfigFileError(this.kept!.path, { cause: error })
    })
    try {
      const bytes = await this.#disk.readFile(this.path)
      const changed = editText(bytes, text => changePropertiesFile(text, changes))
      if (!changed.equals(bytes)) await replaceFile(this.#disk, this.path, changed)
    } catch (error) {
      throw new ConfigFileError(this.path, { cause: error })
    }
    for (const [key, value] of changes)
      if (this.#pending.get(key) === value) this.#pending.delete(key)
  }
}
