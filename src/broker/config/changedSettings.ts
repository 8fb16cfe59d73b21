/**
 * Keeps the changes of a running broker in its store (`keepChangedSettings`). A container generates
 * its configuration file at each start, so it would otherwise forget a longer retention, and delete
 * messages that the operator meant to keep.
 *
 * A change lasts until the generated file sets another value for its key. The result is the same as
 * on a host, where both edit one file.
 */
import { join } from 'node:path'
import { type Disk, readText } from '../../platform/index.ts'
import { ConfigError } from '../../protocol/index.ts'
import { isClusterKey } from './table.ts'

const FILE_NAME = 'changed-settings.json'
/** Keys that are kept besides a cluster's. Addresses and secrets must follow the deployment. */
const OTHER_KEYS: readonly string[] = ['appliedClusterSettings', 'cleanFileForciblyEnable']

interface Change {
  readonly value: string
  /** The value in the generated file; absent if it has none. */
  readonly replaces?: string | undefined
}

export class ChangedSettings {
  readonly path: string
  readonly #disk: Disk
  readonly #generated: ReadonlyMap<string, string>
  readonly #changes = new Map<string, Change>()

  /**
   * Reads the changes, and discards those that `entries`, the configuration file, has superseded.
   * Rejects with ConfigError if they cannot be parsed.
   */
  static async open(
    disk: Disk,
    rootDirectory: string,
    entries: ReadonlyMap<string, string>
  ): Promise<ChangedSettings> {
    const settings = new ChangedSettings(disk, join(rootDirectory, FILE_NAME), entries)
    const stored = await settings.#read()
    // A tool that runs beside the broker finds the changed value in the configuration file too.
    for (const [key, change] of stored)
      if ([change.replaces, change.value].includes(entries.get(key)))
        settings.#changes.set(key, change)
    // Otherwise a change would return if the deployment went back to its earlier value.
    if (settings.#changes.size < stored.length) await settings.#write()
    return settings
  }

  private constructor(disk: Disk, path: string, generated: ReadonlyMap<string, string>) {
    this.#disk = disk
    this.path = path
    this.#generated = generated
  }

  /** Returns the entries of the configuration file with the changes that still apply. */
  applyTo(entries: ReadonlyMap<string, string>): Map<string, string> {
    const result = new Map(entries)
    for (const [key, { value, replaces }] of this.#changes)
      if (entries.get(key) === replaces) result.set(key, value)
    return result
  }

  /** Resolves when the changes are on disk. Calls must not overlap. */
  async save(changes: readonly (readonly [string, string])[]): Promise<void> {
    const kept = changes.filter(([key]) => isClusterKey(key) || OTHER_KEYS.includes(key))
    for (const [key, value] of kept)
      this.#changes.set(key, { value, replaces: this.#generated.get(key) })
    if (kept.length > 0) await this.#write()
  }

  async #read(): Promise<[string, Change][]> {
    if (!(await this.#disk.exists(this.path))) return []
    const text = await readText(this.#disk, this.path)
    try {
      const stored = Object.entries<Change>(JSON.parse(text))
      if (stored.every(([, { value }]) => typeof value === 'string')) return stored
    } catch {
      // The error below names the remedy.
    }
    throw new ConfigError([
      `${this.path} is damaged. Delete it, and repeat the changes that were made with mqadmin updateBrokerConfig.`
    ])
  }

  #write(): Promise<void> {
    const text = JSON.stringify(Object.fromEntries(this.#changes), null, 2)
    return this.#disk.writeFileAtomic(this.path, Buffer.from(`${text}\n`))
  }
}
