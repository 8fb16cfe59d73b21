import { type Disk, Mutex } from '../../../platform/index.ts'
import { getUint64, putUint64 } from '../entry.ts'
import { payloadBytesMax, SlotFile, type SlotFormat } from './slotFile.ts'

/** A configuration entry, stored outside of the log. */
export interface StoredConfiguration {
  readonly index: number
  /** 0 if it came with a snapshot; then it is committed. */
  readonly term: number
  /** Body of the entry. */
  readonly body: Buffer
}

/**
 * Stores the committed configuration entry and all later ones in a separate file. Startup needs
 * them wherever they are in the log, even if they were trimmed (R-M3). A node that lost the end of
 * its log needs the voters that committed it (R-D6). The file is synced before the entry itself is
 * written.
 *
 * The payload (SlotFile) contains for each entry: u64 index, u64 term, u32 length, body.
 */
const SLOTS: SlotFormat = { names: ['membership'], slotBytes: 64 * 1024, magic: 0x4c444d47 }
const ITEM_HEADER_BYTES = 20

function encode(items: readonly StoredConfiguration[]): Buffer {
  const parts = items.map(({ index, term, body }) => {
    const header = Buffer.alloc(ITEM_HEADER_BYTES)
    putUint64(header, index, 0)
    putUint64(header, term, 8)
    header.writeUInt32BE(body.length, 16)
    return Buffer.concat([header, body])
  })
  return Buffer.concat(parts)
}

function decode(payload: Buffer): StoredConfiguration[] {
  const items: StoredConfiguration[] = []
  let at = 0
  while (at < payload.length) {
    const from = at + ITEM_HEADER_BYTES
    const end = from + payload.readUInt32BE(at + 16)
    items.push({
      index: getUint64(payload, at),
      term: getUint64(payload, at + 8),
      body: Buffer.from(payload.subarray(from, end))
    })
    at = end
  }
  return items
}

function sizeOf(items: readonly StoredConfiguration[]): number {
  return items.reduce((sum, { body }) => sum + ITEM_HEADER_BYTES + body.length, 0)
}

export class ConfigurationFile {
  /** In ascending index order. */
  items: StoredConfiguration[]
  /**
   * Unless `items`, the entries must be searched for in the log: the file did not exist, or is
   * damaged.
   */
  readonly found: 'items' | 'nothing' | 'damage'
  readonly #file: SlotFile
  readonly #saves = new Mutex()
  /** The saved configurations, which may include truncated entries. */
  #saved: readonly StoredConfiguration[]
  #dirty = false

  private constructor(file: SlotFile, found: ConfigurationFile['found']) {
    this.#file = file
    this.found = found
    this.items = file.payload === null ? [] : decode(file.payload)
    this.#saved = [...this.items]
  }

  static async open(disk: Disk, directory: string): Promise<ConfigurationFile> {
    const file = await SlotFile.open(disk, directory, SLOTS)
    if (file.payload !== null) return new ConfigurationFile(file, 'items')
    // The damage stays until a save replaces it, because this start may fail before that.
    if (file.damagedSlots > 0) return new ConfigurationFile(file, 'damage')
    await file.clear()
    await disk.syncDirectory(directory)
    return new ConfigurationFile(file, 'nothing')
  }

  /** Adds a new entry and drops those from its index on. */
  add(item: StoredConfiguration, committedIndex: number): void {
    this.items = this.items.filter(({ index }) => index < item.index)
    this.items.push(item)
    this.#dropBefore(committedIndex)
    while (this.items.length > 1 && sizeOf(this.items) > payloadBytesMax(SLOTS.slotBytes))
      this.items.shift()
    this.#dirty = true
  }

  /** Only the newest committed entry can take effect again. */
  #dropBefore(committedIndex: number): void {
    const last = this.items.findLastIndex(({ index }) => index <= committedIndex)
    if (last > 0) this.items.splice(0, last)
  }

  /**
   * Creates the file before the first entries are written, because a file that was never written
   * proves that no entry ever was.
   */
  beforeEntries(): void {
    if (this.#file.isEmpty) this.#dirty = true
  }

  truncate(fromIndex: number): void {
    this.items = this.items.filter(({ index }) => index < fromIndex)
  }

  replace(items: readonly StoredConfiguration[]): void {
    this.items = [...items]
    this.#dirty = true
  }

  /** Whether `save` must run before the entries are written. */
  get dirty(): boolean {
    return this.#dirty
  }

  /** Resolves when it is on disk. */
  async save(): Promise<void> {
    this.#dirty = false
    try {
      await this.#saves.run(() => this.#write([...this.items]))
    } catch (error) {
      this.#dirty = true
      throw error
    }
  }

  /** Removes entries from memory and from the file, without saving other changes. */
  async drop(isObsolete: (item: StoredConfiguration) => boolean): Promise<void> {
    this.items = this.items.filter(item => !isObsolete(item))
    await this.#saves.run(async () => {
      if (this.#saved.some(isObsolete))
        await this.#write(this.#saved.filter(item => !isObsolete(item)))
    })
  }

  async #write(items: readonly StoredConfiguration[]): Promise<void> {
    await this.#file.save(encode(items))
    this.#saved = items
  }

  close(): Promise<void> {
    return this.#file.close()
  }
}
