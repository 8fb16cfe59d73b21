/**
 * A file with the messages that are kept of one deleted segment. It never changes; a smaller one
 * replaces it when enough of them are obsolete. Its name is `<first position>-<end position>`.
 * Members may write different bytes for a segment, but each file has all messages that are kept.
 *
 *    for each window   blocks · rows · directory (sorted/directory.ts); a row for each message
 *    contents          JSON: see `Contents`
 *    trailer           u32 length of the contents · u32 their crc, continued from that of the name
 *                      u32 version · u32 crc of all bytes before it, for those who copy the file
 *
 * Integers are big-endian.
 */
import { crc32 } from 'node:zlib'
import { partitionPoint } from '../../platform/index.ts'
import type { SegmentRange } from '../metadata/moved.ts'
import { Directory, paddedPosition, ROW_BYTES } from '../sorted/directory.ts'
import { StoredMessageView } from '../storedMessageView.ts'

export const MOVED_VERSION = 1
export const TRAILER_BYTES = 16
/** Bytes that a scan reads, verifies or visits between two pauses. */
const STEP_BYTES = 1024 * 1024
const NAME = /^(\d{20})-(\d{20})$/

/** `first`: position of its first message. The other numbers are offsets in the file. */
export type Window = readonly [
  first: number,
  blocksAt: number,
  rowsAt: number,
  directoryAt: number,
  end: number
]

/**
 * The messages that the start of one queue keeps, from position `first` to `last`. A message that
 * is kept for several reasons counts in each of their shares.
 */
export type Share = readonly [
  topic: string,
  queueId: number,
  first: number,
  last: number,
  bytes: number
]

export interface Contents {
  readonly windows: readonly Window[]
  readonly shares: readonly Share[]
}

/** Resolves to the bytes of the file from `at` on; fewer than `length` only at its end. */
export type ReadBytes = (at: number, length: number) => Promise<Buffer>

export interface MovedVisitor {
  /** `message` is refilled for each call. Its properties are not scanned. */
  message(message: StoredMessageView): void
  /** Called after each step with its bytes. A rejection ends the scan. */
  pause(bytes: number): Promise<void>
}

/** A file of moved messages is missing, or does not match its checksums. */
export class MovedDamagedError extends Error {
  constructor(segment: SegmentRange, what: string, options?: ErrorOptions) {
    super(`the file of moved messages ${movedFileName(segment)} ${what}`, options)
    this.name = 'MovedDamagedError'
  }
}

export function movedFileName({ first, end }: SegmentRange): string {
  return `${paddedPosition(first)}-${paddedPosition(end)}`
}

/** Returns null for any other name. */
export function parseMovedName(name: string): SegmentRange | null {
  const [, first, end] = NAME.exec(name) ?? []
  return first === undefined ? null : { first: Number(first), end: Number(end) }
}

export function contentsCrc(segment: SegmentRange, contents: Buffer): number {
  return crc32(contents, crc32(movedFileName(segment)))
}

/** Reads one file. Its methods verify what they return, and reject with MovedDamagedError. */
export class MovedFile implements SegmentRange {
  readonly first: number
  readonly end: number
  /** Size of the file. */
  readonly bytes: number
  readonly #read: ReadBytes
  #windows: readonly Window[] | null = null

  constructor({ first, end }: SegmentRange, bytes: number, read: ReadBytes) {
    this.first = first
    this.end = end
    this.bytes = bytes
    this.#read = read
  }

  /** Reads the shares each time, because there may be one for each queue. */
  async contents(): Promise<Contents> {
    const trailerAt = this.bytes - TRAILER_BYTES
    const trailer = await this.#exactly(trailerAt, this.bytes)
    const bytes = await this.#exactly(trailerAt - trailer.readUInt32BE(0), trailerAt)
    this.#assert(contentsCrc(this, bytes) === trailer.readUInt32BE(4), 'table of contents')
    this.#assert(trailer.readUInt32BE(8) === MOVED_VERSION, 'version')
    const contents: Contents = JSON.parse(bytes.toString())
    this.#windows = contents.windows
    return contents
  }

  /** Resolves to the only window that can have a message at this position. */
  async windowAt(position: number): Promise<Window | undefined> {
    const windows = this.#windows ?? (await this.contents()).windows
    return windows[partitionPoint(windows.length, at => windows[at]![0] <= position) - 1]
  }

  async directory([first, , , directoryAt, end]: Window): Promise<Directory> {
    const directory = Directory.decode(first, await this.#exactly(directoryAt, end))
    this.#assert(directory !== null, `directory at byte ${directoryAt}`)
    return directory
  }

  /** Resolves to whole pages of rows; by default, to all. */
  async rows(
    [, , rowsAt]: Window,
    directory: Directory,
    { at, length } = { at: 0, length: directory.rowsBytes }
  ): Promise<Buffer> {
    const pages = await this.#exactly(rowsAt + at, rowsAt + at + length)
    this.#assert(directory.hasPages(pages, at), `index at byte ${rowsAt + at}`)
    return pages
  }

  /** Resolves to the blocks [from, until), which are views of one buffer. */
  async blocks(
    [, blocksAt]: Window,
    directory: Directory,
    from: number,
    until: number
  ): Promise<Buffer[]> {
    const start = directory.startOf(from)
    const bytes = await this.#exactly(blocksAt + start, blocksAt + directory.startOf(until))
    const blocks: Buffer[] = []
    for (let block = from; block < until; block++) {
      const at = directory.startOf(block)
      blocks.push(bytes.subarray(at - start, at - start + directory.sizeOf(block)))
      this.#assert(directory.hasBlock(block, blocks.at(-1)!), `block at byte ${blocksAt + at}`)
    }
    return blocks
  }

  /** Visits the messages in [from, until) in log order. It has one window in memory at a time. */
  async scan(visitor: MovedVisitor, from = this.first, until = this.end): Promise<void> {
    const view = new StoredMessageView()
    const { windows } = await this.contents()
    for (const [at, window] of windows.entries()) {
      if (window[0] >= until || (windows[at + 1]?.[0] ?? this.end) <= from) continue
      const directory = await this.directory(window)
      const rows = await this.rows(window, directory)
      const sorted = await this.#allBlocks(window, directory)
      let bytes = 0
      for (let row = 0; row < rows.length; row += ROW_BYTES) {
        const problem = view.read(sorted, rows.readUInt32BE(row + 4), sorted.length)
        this.#assert(problem === null, 'message')
        bytes += view.size
        if (view.physicalOffset >= from && view.physicalOffset < until) visitor.message(view)
        if (bytes < STEP_BYTES && row + ROW_BYTES < rows.length) continue
        await visitor.pause(bytes)
        bytes = 0
      }
    }
  }

  /** Compares the whole file with its last checksum, and checks that it has the right name. */
  async verify(pause: MovedVisitor['pause'] = async () => {}): Promise<void> {
    await this.contents()
    const crcAt = this.bytes - 4
    let crc = 0
    for (let at = 0; at < crcAt; at += STEP_BYTES) {
      const bytes = await this.#exactly(at, Math.min(crcAt, at + STEP_BYTES))
      crc = crc32(bytes, crc)
      await pause(bytes.length)
    }
    this.#assert(crc === (await this.#exactly(crcAt, this.bytes)).readUInt32BE(0), 'checksum')
  }

  async #allBlocks(window: Window, directory: Directory): Promise<Buffer> {
    const sorted = Buffer.allocUnsafeSlow(directory.sizeOf(0, directory.blocks))
    for (let from = 0, at = 0; from < directory.blocks; ) {
      const until = directory.blockAfter(from, STEP_BYTES)
      for (const block of await this.blocks(window, directory, from, until))
        at += block.copy(sorted, at)
      from = until
    }
    return sorted
  }

  async #exactly(at: number, end: number): Promise<Buffer> {
    const bytes = at < 0 ? null : await this.#read(at, end - at)
    this.#assert(bytes !== null && bytes.length === end - at, 'length')
    return bytes
  }

  #assert(isIntact: boolean, part: string): asserts isIntact {
    if (!isIntact) throw new MovedDamagedError(this, `has a damaged ${part}`)
  }
}
