import { crc32 } from 'node:zlib'
import type { Disk, DiskFile } from '../../../platform/index.ts'
import { getUint64, putUint64 } from '../entry.ts'
import { joinPath } from '../names.ts'
import { ignoreUnreadable } from '../recovery/unreadable.ts'

/**
 * The highest index that this node may have acknowledged or counted toward a quorum, in a separate
 * file. It is written after the entries and before they are acknowledged.
 *
 * A log that ends before the mark has lost entries. Otherwise the log is followed by at most a torn
 * write that was never acknowledged. The index units cannot prove that for the last entries,
 * because they are written some milliseconds later. The mark is not synced: a killed process leaves
 * the page cache intact. After a power loss it may be too low but never too high, because it is
 * lowered durably.
 *
 *    0  u32  magic
 *    4  u32  crc     over bytes 8-15
 *    8  u64  index
 */
const MARK_BYTES = 16
const MARK_MAGIC = 0x4c44414b
export const ACKNOWLEDGED_NAME = 'acknowledged'

export class AcknowledgedMark {
  /** null if the file is damaged or missing. */
  index: number | null
  readonly #file: DiskFile
  readonly #bytes = Buffer.alloc(MARK_BYTES)

  private constructor(file: DiskFile, index: number | null) {
    this.#file = file
    this.index = index
    this.#bytes.writeUInt32BE(MARK_MAGIC, 0)
  }

  /** `fresh` if the directory is empty: creates a mark of 0, durably. */
  static async open(disk: Disk, directory: string, fresh: boolean): Promise<AcknowledgedMark> {
    const file = await disk.open(joinPath(directory, ACKNOWLEDGED_NAME), { create: true })
    try {
      if (!fresh) return new AcknowledgedMark(file, await readIndex(file))
      const mark = new AcknowledgedMark(file, null)
      await mark.set(0)
      await disk.syncDirectory(directory)
      return mark
    } catch (error) {
      await file.close()
      throw error
    }
  }

  /**
   * Raises the mark to `index`. Once this returns, entries up to there may be acknowledged. Throws
   * the disk's error.
   */
  raise(index: number): void {
    if (this.index !== null && index <= this.index) return
    this.#file.writeNow(this.#encode(index), 0)
    this.index = index
  }

  /** Lowers the mark, durably, before entries after `index` are truncated. */
  async lower(index: number): Promise<void> {
    if (this.index === null || index < this.index) await this.set(index)
  }

  /** Sets the mark durably. */
  async set(index: number): Promise<void> {
    if (index === this.index) return
    await this.#file.writeDurably([this.#encode(index)], 0)
    this.index = index
  }

  #encode(index: number): Buffer {
    putUint64(this.#bytes, index, 8)
    this.#bytes.writeUInt32BE(crc32(this.#bytes.subarray(8)), 4)
    return this.#bytes
  }

  close(): Promise<void> {
    return this.#file.close()
  }
}

async function readIndex(file: DiskFile): Promise<number | null> {
  const bytes = Buffer.alloc(MARK_BYTES)
  try {
    await file.read(bytes, 0, MARK_BYTES, 0)
  } catch (error) {
    ignoreUnreadable(error)
    return null
  }
  const valid =
    bytes.readUInt32BE(0) === MARK_MAGIC && bytes.readUInt32BE(4) === crc32(bytes.subarray(8))
  return valid ? getUint64(bytes, 8) : null
}
