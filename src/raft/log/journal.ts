import {
  APPEND_BLOCK_BYTES,
  appendBlockEnd,
  type Disk,
  type DiskFile
} from '../../platform/index.ts'
import { decodeEntry, type Entry, entrySize, isEntryValid, isHeaderValid } from './entry.ts'
import { joinPath } from './names.ts'
import { ignoreUnreadable } from './recovery/unreadable.ts'
import { ignoreShortage } from './shortage.ts'

export const JOURNAL_NAME = 'journal'
/** A slot is in use for up to two writes of the log, so about three writes overlap with each. */
const SLOTS = 6
const SLOT_BYTES = 64 * 1024
/** Zeros in place of the next entry's magic end a slot. */
const END_BYTES = 4
/** Largest size of the entries of one write. */
export const JOURNAL_WRITE_BYTES_MAX = SLOT_BYTES - END_BYTES

interface Slot {
  readonly position: number
  isEmpty: boolean
  /** Its last entry, which the segments must have before the slot is used again. */
  lastIndex: number
  writing: Promise<void> | null
}

/**
 * R-D18: stores small entries while a write to the segments is running. Two writes to the segments
 * cannot overlap, because they would share a block, and the disk may finish them in any order.
 * Each write here has blocks of its own: a slot, with whole entries and then zeros.
 */
export class Journal {
  /** The valid entries that were found at the start, by index. */
  readonly found = new Map<number, Entry>()
  /** Whether a slot was torn or damaged at the start. */
  isTorn = false
  readonly #file: DiskFile
  readonly #slots: Slot[] = Array.from({ length: SLOTS }, (_, at) => ({
    position: at * SLOT_BYTES,
    isEmpty: true,
    lastIndex: 0,
    writing: null
  }))
  #releasedIndex = 0

  private constructor(file: DiskFile) {
    this.#file = file
  }

  /** Opens or creates the file, and reads its entries. Rejects with the disk's error. */
  static async open(disk: Disk, directory: string): Promise<Journal> {
    const journal = new Journal(
      await disk.open(joinPath(directory, JOURNAL_NAME), { create: true })
    )
    try {
      const bytes = await journal.#file.size()
      if (bytes === 0) await disk.syncDirectory(directory)
      for (const slot of journal.#slots) if (slot.position < bytes) await journal.#read(slot)
      return journal
    } catch (error) {
      await journal.close()
      throw error
    }
  }

  async #read(slot: Slot): Promise<void> {
    let rest = Buffer.alloc(SLOT_BYTES)
    await this.#file.read(rest, 0, SLOT_BYTES, slot.position).catch(error => {
      ignoreUnreadable(error)
      this.isTorn = true
      slot.isEmpty = false
    })
    while (rest.length >= END_BYTES && rest.readUInt32BE(0) !== 0) {
      slot.isEmpty = false
      const bytes = rest.subarray(0, isHeaderValid(rest) ? entrySize(rest) : 0)
      if (!isEntryValid(bytes)) {
        this.isTorn = true
        return
      }
      const entry = decodeEntry(bytes)
      this.found.set(entry.index, entry)
      rest = rest.subarray(bytes.length)
    }
  }

  get hasFreeSlot(): boolean {
    return this.#slots.some(this.#isFree)
  }

  readonly #isFree = ({ writing, lastIndex }: Slot): boolean =>
    writing === null && lastIndex <= this.#releasedIndex

  /**
   * Writes entries of `bytes` in all to a free slot. Resolves when they are on disk; rejects with
   * the disk's error.
   */
  async write(entries: readonly Entry[], bytes: number): Promise<void> {
    const slot = this.#slots.find(this.#isFree) as Slot
    const buffers = entries.map(entry => entry.bytes)
    buffers.push(Buffer.alloc(appendBlockEnd(bytes + END_BYTES) - bytes))
    slot.isEmpty = false
    slot.lastIndex = (entries.at(-1) as Entry).index
    // A copy, because the segments may get the entries first, after which their memory is reused.
    slot.writing = this.#file.appendDurably([Buffer.concat(buffers)], slot.position)
    try {
      await slot.writing
    } finally {
      slot.writing = null
    }
  }

  /** Frees the slots whose entries are durable in the segments. */
  release(lastIndex: number): void {
    this.#releasedIndex = lastIndex
  }

  /** Empties the slots durably, so that no start restores an entry that was truncated (R-L5). */
  async clear(): Promise<void> {
    await this.#idle()
    this.found.clear()
    this.#releasedIndex = 0
    for (const slot of this.#slots) {
      if (slot.isEmpty) continue
      const block = Buffer.alloc(APPEND_BLOCK_BYTES)
      await this.#file.appendDurably([block], slot.position).catch(async error => {
        ignoreShortage(error)
        // A slot whose first write found no space is a hole, which needs no zeros.
        await this.#file.read(block, 0, END_BYTES, slot.position)
        if (block.readUInt32BE(0) !== 0) throw error
      })
      slot.isEmpty = true
      slot.lastIndex = 0
    }
  }

  /** Resolves to false if the file was deleted, moved or replaced. */
  async hasName(): Promise<boolean> {
    return (await this.#file.hasName?.()) !== false
  }

  async #idle(): Promise<void> {
    await Promise.allSettled(this.#slots.map(({ writing }) => writing))
  }

  async close(): Promise<void> {
    await this.#idle()
    await this.#file.close()
  }
}
