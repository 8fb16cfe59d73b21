/** Sorts a sealed segment by topic and queue, window by window (store/backup/sortedWindow.ts). */
import { crc32 } from 'node:zlib'
import { type Clock, endOfTick, partitionPoint } from '../../platform/index.ts'
import { type Entry, EntryKind, encodeBlank, type LogReader } from '../../raft/index.ts'
import {
  encodeDirectory,
  keyOfMessage,
  Pieces,
  REST_KEY,
  ROW_BYTES,
  redactEntry,
  SORTED_BLOCK_BYTES,
  StoredMessageView,
  visitMessages,
  WINDOW_BYTES
} from '../../store/parts.ts'
import { BLOCK_BYTES, PART_BYTES, type Range, sliceAt } from '../layout.ts'
import { type EntryRange, type Part, partsOf, READ_BYTES } from '../logParts.ts'

/** Work of one event loop tick. */
const TICK_PIECES = 16_384

interface SortHost {
  readonly log: LogReader
  readonly clock: Clock
  /**
   * Memory for sorting, at least one part. If a window and a part do not fit, the window is read
   * again for each group of parts that does.
   */
  readonly sortBytes: number
}

/** Like `partsOf`, with sorted bytes. They follow from the log alone (R-H3). */
export async function* sortedPartsOf(
  host: SortHost,
  segment: EntryRange,
  visit: (entry: Entry) => void
): AsyncGenerator<Part> {
  const windowBytes = Math.min(WINDOW_BYTES, segment.end - segment.first)
  const fits = windowBytes + Math.min(windowBytes, PART_BYTES) <= host.sortBytes
  const memory = Buffer.allocUnsafeSlow(fits ? windowBytes : 0)
  const allocate = ({ first, end }: Range): Buffer =>
    memory.subarray((first - segment.first) % WINDOW_BYTES).subarray(0, end - first)
  const view = new StoredMessageView()
  // An entry may reach into the next window.
  const sorters = new Map<number, WindowSorter>()
  let lastIndex = segment.firstIndex
  const sorterAt = (position: number): WindowSorter => {
    const window = sliceAt(segment, position, WINDOW_BYTES)
    if (!sorters.has(window.first))
      sorters.set(window.first, new WindowSorter(host, segment, window, lastIndex))
    return sorters.get(window.first)!
  }
  const add = (entry: Entry): void => {
    visit(entry)
    lastIndex = entry.index
    // A sorter is created with the first entry that reaches into its window.
    sorterAt(entry.position + entry.bytes.length - 1)
    if (entry.kind !== EntryKind.messages) return
    visitMessages(entry, view, ({ at, physicalOffset }) => {
      // Readers take the position of a sorted message from its header.
      if (physicalOffset === entry.position + at) sorterAt(physicalOffset).add(view)
    })
  }
  const parts: Part[] = []
  for await (const part of partsOf(host, segment, add, allocate)) {
    parts.push(part)
    const sorter = sorterAt(part.first)
    if (part.end < sorter.window.end) continue
    sorters.delete(sorter.window.first)
    yield* sorter.sort(memory, parts.splice(0))
  }
}

/** Divides a window into pieces, numbered in log order: messages, and what lies between. */
class WindowSorter {
  readonly window: Range
  readonly #host: SortHost
  readonly #segment: EntryRange
  /** The first entry with bytes in the window, or else the segment's last. */
  readonly #firstIndex: number
  readonly #pieces = new Pieces()
  /** Log offset of each piece, and the end of the last one. */
  readonly #starts = this.#pieces.starts

  constructor(host: SortHost, segment: EntryRange, window: Range, firstIndex: number) {
    this.#host = host
    this.#segment = segment
    this.#firstIndex = firstIndex
    this.window = window
  }

  add(message: StoredMessageView): void {
    if (message.physicalOffset + message.size > this.window.end) return
    this.#addRest(message.physicalOffset)
    this.#pieces.add(keyOfMessage(message), message.size)
  }

  /** Yields the window's `parts` with sorted bytes. `log` has them in log order, or is empty. */
  async *sort(log: Buffer, parts: readonly Part[]): AsyncGenerator<Part> {
    const { first, end } = this.window
    this.#addRest(end)
    const { order, offsets, blocks } = await this.#pieces.arrange(this.#host.clock)
    let next = 0
    /** Copies the bytes from this sorted offset on. */
    const fill = (bytes: Buffer, sortedAt: number): void => {
      for (let at = 0; at < bytes.length; ) {
        const piece = order[next]!
        const from = this.#starts[piece]! + sortedAt + at - offsets[piece]!
        const copied = log.copy(bytes, at, from, this.#starts[piece + 1])
        if (from + copied === this.#starts[piece + 1]) next += 1
        at += copied
      }
    }
    let nextBlock = 0
    const addToChecksums = (bytes: Buffer, sortedAt: number): void => {
      for (let at = 0; at < bytes.length; ) {
        const block = blocks[nextBlock]!
        block.crc = crc32(bytes.subarray(at, block.end - sortedAt), block.crc)
        at = block.end - sortedAt
        if (at <= bytes.length) nextBlock += 1
      }
    }
    const groupParts = Math.floor(this.#host.sortBytes / PART_BYTES)
    let group: Buffer[] = []
    for (const [i, part] of parts.entries()) {
      if (log.length === 0 && group.length === 0)
        group = await this.#readSorted(parts.slice(i, i + groupParts), offsets)
      const bytes = group.shift() ?? Buffer.allocUnsafeSlow(part.end - part.first)
      const crcs: number[] = []
      for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
        const chunk = bytes.subarray(at, at + BLOCK_BYTES)
        if (log.length > 0) fill(chunk, part.first - first + at)
        addToChecksums(chunk, part.first - first + at)
        crcs.push(crc32(chunk))
        await endOfTick(this.#host.clock)
      }
      if (part.end < end) yield { ...part, bytes, crcs, logCrcs: part.crcs }
      else {
        const positions = await this.#rows(offsets)
        const directory = encodeDirectory(first, blocks, positions)
        yield { ...part, bytes, crcs, logCrcs: part.crcs, window: { first, directory, positions } }
      }
    }
  }

  /** Reads the window from the log, and resolves to the sorted bytes of consecutive parts. */
  async #readSorted(parts: readonly Part[], offsets: Uint32Array): Promise<Buffer[]> {
    const { window } = this
    const starts = this.#starts
    // Zeros follow the blank record.
    const targets = parts.map(({ first, end }) => Buffer.alloc(end - first))
    const targetsAt = parts[0]!.first - window.first
    const scatter = (bytes: Buffer, position: number): void => {
      const shift = position - window.first
      const end = Math.min(shift + bytes.length, window.end - window.first)
      let at = Math.max(shift, 0)
      for (let piece = partitionPoint(starts.length, i => starts[i]! <= at) - 1; at < end; ) {
        const to = offsets[piece]! + at - starts[piece]! - targetsAt
        const part = Math.floor(to / PART_BYTES)
        const until = Math.min(end, starts[piece + 1]!, at + (part + 1) * PART_BYTES - to)
        if (part >= 0 && part < targets.length)
          bytes.copy(targets[part]!, to % PART_BYTES, at - shift, until - shift)
        at = until
        if (at === starts[piece + 1]) piece += 1
      }
    }
    for (let next = this.#firstIndex; ; await endOfTick(this.#host.clock)) {
      const entries = await this.#host.log.readEntries(next, READ_BYTES)
      if (entries[0]?.index !== next) throw new Error(`the log has no entry ${next}`)
      next += entries.length
      for (const { index, position, bytes } of entries.map(redactEntry)) {
        const end = position + bytes.length
        scatter(bytes, position)
        if (end >= window.end) return targets
        if (index < this.#segment.lastIndex) continue
        scatter(encodeBlank(this.#segment.end - end), end)
        return targets
      }
    }
  }

  #addRest(position: number): void {
    const bytes = position - this.window.first - this.#starts.at(-1)!
    for (let left = bytes; left > 0; left -= SORTED_BLOCK_BYTES)
      this.#pieces.add(REST_KEY, Math.min(left, SORTED_BLOCK_BYTES))
  }

  /** Encodes the rows. Pieces that are adjacent in both orders share one. */
  async #rows(offsets: Uint32Array): Promise<Buffer> {
    const rows = Buffer.allocUnsafeSlow(offsets.length * ROW_BYTES)
    let at = 0
    for (let piece = 0; piece < offsets.length; piece++) {
      if ((piece + 1) % TICK_PIECES === 0) await endOfTick(this.#host.clock)
      if (piece > 0 && offsets[piece] === offsets[piece - 1]! + this.#pieces.sizeOf(piece - 1))
        continue
      at = rows.writeUInt32BE(this.#starts[piece]!, at)
      at = rows.writeUInt32BE(offsets[piece]!, at)
    }
    return rows.subarray(0, at)
  }
}
