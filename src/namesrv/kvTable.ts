import { dirname } from 'node:path'
import { type Disk, getOrInsert, type MemoryShare, Mutex, readText } from '../platform/index.ts'
import { GROUP_RECORDS, parseLenientJson } from '../protocol/index.ts'

/**
 * Maximum total characters of all names and values, including an overhead per entry and namespace.
 * A namespace remains after its last entry is deleted.
 */
const KV_CHARACTERS_MAX = 16_777_216
const ENTRY_CHARACTERS = 64
/** Approximate memory of a character while the table is saved: itself, its JSON, and a buffer. */
const SAVED_CHARACTER_BYTES = 12

/**
 * The KV configuration (`KVConfigManager`), a name server's only persistent table: namespace → key
 * → value, stored in `kvConfig.json` as `{"configTable":{…}}`. A change resolves once it is on
 * disk; changes made during a write are batched into the next one.
 *
 * The records of broker groups are not saved, because the leaders restore them from their logs. The
 * file outlives the stores, and would drain a new cluster, or make it miss the old one's groups.
 */
export class KvTable {
  readonly #disk: Disk
  readonly #path: string
  readonly #namespaces = new Map<string, Map<string, string>>()
  #characters = 0
  #charactersMax = KV_CHARACTERS_MAX
  readonly #writes = new Mutex()

  private constructor(disk: Disk, path: string) {
    this.#disk = disk
    this.#path = path
  }

  /**
   * Opens the table; a missing file is an empty one. Rejects if the file exists and cannot be read,
   * so that it is not overwritten.
   */
  static async open(disk: Disk, path: string): Promise<KvTable> {
    const table = new KvTable(disk, path)
    if (!(await disk.exists(path))) return table
    const text = await readText(disk, path)
    try {
      if (text.trim() !== '') table.#load(parseLenientJson(text))
    } catch (cause) {
      throw new Error(
        `${path} is damaged or not the KV table of a name server: repair it, remove it to start without entries, or set another kvConfigPath`,
        { cause }
      )
    }
    return table
  }

  /** Counts the table in `share`, and limits its growth by that. Loaded entries all stay. */
  limitTo(share: MemoryShare): void {
    const characters = Math.floor(share.limitBytes / SAVED_CHARACTER_BYTES)
    this.#charactersMax = Math.min(KV_CHARACTERS_MAX, characters)
    share.track(() => 2 * this.#characters)
  }

  get(namespace: string, key: string): string | null {
    return this.#namespaces.get(namespace)?.get(key) ?? null
  }

  /** The names of all namespaces. */
  get namespaces(): Iterable<string> {
    return this.#namespaces.keys()
  }

  /** Returns a namespace; null if there is none. */
  list(namespace: string): ReadonlyMap<string, string> | null {
    return this.#namespaces.get(namespace) ?? null
  }

  /** Resolves when it is durable. */
  put(namespace: string, key: string, value: string): Promise<void> {
    this.#set(namespace, key, value)
    return namespace === GROUP_RECORDS ? Promise.resolve() : this.#save()
  }

  /** Resolves when it is durable; a missing key is not an error. */
  delete(namespace: string, key: string): Promise<void> {
    const entries = this.#namespaces.get(namespace)
    const value = entries?.get(key)
    if (entries === undefined || value === undefined) return Promise.resolve()
    entries.delete(key)
    this.#characters -= ENTRY_CHARACTERS + key.length + value.length
    return this.#save()
  }

  /** Resolves when no write is running. */
  async settled(): Promise<void> {
    while (this.#writes.pending > 0) await this.#writes.settled()
  }

  #set(namespace: string, key: string, value: string): void {
    const entries = this.#namespaces.get(namespace)
    const old = entries?.get(key)
    const addedCharacters =
      (entries === undefined ? ENTRY_CHARACTERS + namespace.length : 0) +
      (old === undefined ? ENTRY_CHARACTERS + key.length : -old.length) +
      value.length
    // Groups must be recorded even if the file was written with more memory.
    const max = namespace === GROUP_RECORDS ? KV_CHARACTERS_MAX : this.#charactersMax
    if (addedCharacters > 0 && this.#characters + addedCharacters > max) {
      throw new RangeError(`the KV table is full (${max} characters): delete entries first`)
    }
    getOrInsert(this.#namespaces, namespace, () => new Map()).set(key, value)
    this.#characters += addedCharacters
  }

  #load(content: unknown): void {
    const { configTable: namespaces, ...others } = content as {
      configTable?: Record<string, Record<string, unknown>>
    }
    // The next change would overwrite them.
    if (Object.keys(others).length > 0) throw new TypeError(`unknown: ${Object.keys(others)[0]}`)
    for (const [namespace, entries] of Object.entries(namespaces ?? {})) {
      // RocketMQ's name server may have written the file.
      if (namespace === GROUP_RECORDS) continue
      if (!this.#namespaces.has(namespace)) {
        this.#namespaces.set(namespace, new Map())
        this.#characters += ENTRY_CHARACTERS + namespace.length
      }
      for (const [key, value] of Object.entries(entries)) this.#set(namespace, key, String(value))
    }
  }

  #save(): Promise<void> {
    return this.#writes.coalesce(() => this.#writeFile())
  }

  async #writeFile(): Promise<void> {
    // fromEntries creates an entry for every name, even `__proto__`.
    const configTable = Object.fromEntries(
      [...this.#namespaces]
        .filter(([namespace]) => namespace !== GROUP_RECORDS)
        .map(([namespace, entries]) => [namespace, Object.fromEntries(entries)])
    )
    const text = JSON.stringify({ configTable }, null, '\t')
    await this.#disk.makeDirectory(dirname(this.#path))
    await this.#disk.writeFileAtomic(this.#path, Buffer.from(text))
  }
}
