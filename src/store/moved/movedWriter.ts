/** Writes a file of moved messages (movedFile.ts) from messages that arrive in log order. */
import { crc32 } from 'node:zlib'
import type { Clock, DiskFile } from '../../platform/index.ts'
import type { SegmentRange } from '../metadata/moved.ts'
import { encodeDirectory, ROW_BYTES } from '../sorted/directory.ts'
import { type Arrangement, Pieces } from '../sorted/pieces.ts'
import type { StoredMessageView } from '../storedMessageView.ts'
import { contentsCrc, MOVED_VERSION, type Share, TRAILER_BYTES, type Window } from './movedFile.ts'

const WRITE_BYTES = 1024 * 1024
/** A message counts as at least this large, which limits the lists of a window. */
const MESSAGE_BYTES_MIN = 256

export class MovedWriter {
  /** Size of the file so far. */
  bytes = 0
  readonly #clock: Clock
  readonly #file: DiskFile
  readonly #windowBytes: number
  readonly #windows: Window[] = []
  #crc = 0
  /** The messages of the open window, in log order. Most files are small, so it grows on demand. */
  #messages = Buffer.alloc(0)
  #positions: number[] = []
  #pieces = new Pieces()

  /** `file` must be empty. A window is written once it has `windowBytes`. */
  constructor(clock: Clock, file: DiskFile, windowBytes: number) {
    this.#clock = clock
    this.#file = file
    this.#windowBytes = windowBytes
  }

  get memoryBytes(): number {
    return this.#messages.length
  }

  /** Copies a message. `key`: its `queueKey`. Call `drain` after each few MiB. */
  add({ bytes, at, size, physicalOffset }: StoredMessageView, key: number): void {
    const used = this.#pieces.starts.at(-1)!
    if (used + size > this.#messages.length) this.#grow(used, used + size)
    this.#messages.set(bytes.subarray(at, at + size), used)
    this.#pieces.add(key, size)
    this.#positions.push(physicalOffset)
  }

  /** Writes the open window if it is full. */
  async drain(): Promise<void> {
    const bytes = Math.max(this.#pieces.starts.at(-1)!, this.#positions.length * MESSAGE_BYTES_MIN)
    if (bytes + WRITE_BYTES >= this.#windowBytes) await this.#writeWindow()
  }

  /** Writes the rest. The caller syncs the file. */
  async finish(segment: SegmentRange, shares: readonly Share[]): Promise<void> {
    await this.#writeWindow()
    const contents = Buffer.from(JSON.stringify({ windows: this.#windows, shares }))
    const trailer = Buffer.alloc(TRAILER_BYTES)
    trailer.writeUInt32BE(contents.length, 0)
    trailer.writeUInt32BE(contentsCrc(segment, contents), 4)
    trailer.writeUInt32BE(MOVED_VERSION, 8)
    trailer.writeUInt32BE(crc32(trailer.subarray(0, 12), crc32(contents, this.#crc)), 12)
    await this.#write(contents, trailer)
  }

  #grow(used: number, needed: number): void {
    const length = needed > this.#windowBytes ? needed + WRITE_BYTES : 2 * needed
    const limit = Math.max(needed + WRITE_BYTES, this.#windowBytes)
    const messages = Buffer.allocUnsafeSlow(Math.min(length, limit))
    this.#messages.copy(messages, 0, 0, used)
    this.#messages = messages
  }

  async #writeWindow(): Promise<void> {
    const [first] = this.#positions
    if (first === undefined) return
    const arrangement = await this.#pieces.arrange(this.#clock)
    const blocksAt = this.bytes
    await this.#writeBlocks(arrangement)
    const rows = Buffer.allocUnsafeSlow(this.#positions.length * ROW_BYTES)
    for (const [piece, position] of this.#positions.entries()) {
      rows.writeUInt32BE(position - first, piece * ROW_BYTES)
      rows.writeUInt32BE(arrangement.offsets[piece]!, piece * ROW_BYTES + 4)
    }
    const rowsAt = this.bytes
    await this.#write(rows, encodeDirectory(first, arrangement.blocks, rows))
    this.#windows.push([first, blocksAt, rowsAt, rowsAt + rows.length, this.bytes])
    this.#positions = []
    this.#pieces = new Pieces()
  }

  /** Writes the messages in sorted order, and sets the checksums of their blocks. */
  async #writeBlocks({ order, blocks }: Arrangement): Promise<void> {
    const { starts } = this.#pieces
    let waiting: Buffer[] = []
    let [next, start, written] = [0, 0, 0]
    for (const block of blocks) {
      const bytes = Buffer.allocUnsafe(block.end - start)
      for (let at = 0; at < bytes.length; ) {
        const piece = order[next++]!
        at += this.#messages.copy(bytes, at, starts[piece], starts[piece + 1])
      }
      block.crc = crc32(bytes)
      waiting.push(bytes)
      start = block.end
      if (start - written < WRITE_BYTES && next < order.length) continue
      await this.#write(...waiting)
      waiting = []
      written = start
    }
  }

  async #write(...buffers: Buffer[]): Promise<void> {
    await this.#file.write(buffers, this.bytes)
    for (const buffer of buffers) {
      this.#crc = crc32(buffer, this.#crc)
      this.bytes += buffer.length
    }
  }
}
