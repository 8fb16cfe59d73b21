/** Sorts a sealed segment by topic and queue, window by window (store/backup/sortedWindow.ts). */
import { crc32 } from 'node:zlib'
import { type Clock, endOfTick } from '../../platform/index.ts'
import { type Entry, EntryKind, type LogReader } from '../../raft/index.ts'
import {
  encodeDirectory,
  queueKey,
  REST_KEY,
  ROW_BYTES,
  SORTED_BLOCK_BYTES,
  StoredMessageView,
  topicSeed,
  visitMessages,
  WINDOW_BYTES
} from '../../store/parts.ts'
import { BLOCK_BYTES, type Range, sliceAt } from '../layout.ts'
import { type EntryRange, type Part, partsOf } from '../logParts.ts'

/** Work of one event loop tick. */
const TICK_PIECES = 16_384

export function keyOfMessage({ bytes, topicStart, topicEnd, queueId }: StoredMessageView): number {
  return queueKey(topicSeed(bytes.subarray(topicStart, topicEnd)), queueId)
}

/** Like `partsOf`, with sorted bytes. They follow from the log alone (R-H3). */
export async function* sortedPartsOf(
  host: { readonly log: LogReader; readonly clock: Clock },
  segment: EntryRange,
  visit: (entry: Entry) => void
): AsyncGenerator<Part> {
  const memory = Buffer.allocUnsafeSlow(Math.min(WINDOW_BYTES, segment.end - segment.first))
  const allocate = ({ first, end }: Range): Buffer =>
    memory.subarray((first - segment.first) % WINDOW_BYTES).subarray(0, end - first)
  const view = new StoredMessageView()
  // An entry may reach into the next window.
  const sorters = new Map<number, WindowSorter>()
  const sorterAt = (position: number): WindowSorter => {
    const window = sliceAt(segment, position, WINDOW_BYTES)
    if (!sorters.has(window.first)) sorters.set(window.first, new WindowSorter(host.clock, window))
    return sorters.get(window.first)!
  }
  const add = (entry: Entry): void => {
    visit(entry)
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
  readonly #clock: Clock
  /** Log offset of each piece, and the end of the last one. */
  readonly #starts = [0]
  readonly #queues = new Map<number, { readonly pieces: number[]; bytes: number }>()
  readonly #blocks: { end: number; crc: number; readonly key: number }[] = []

  constructor(clock: Clock, window: Range) {
    this.#clock = clock
    this.window = window
  }

  add(message: StoredMessageView): void {
    if (message.physicalOffset + message.size > this.window.end) return
    this.#addRest(message.physicalOffset)
    this.#addPiece(keyOfMessage(message), message.size)
  }

  /** Yields the window's `parts` with sorted bytes. `log` has them in log order. */
  async *sort(log: Buffer, parts: readonly Part[]): AsyncGenerator<Part> {
    const { first, end } = this.window
    this.#addRest(end)
    const { order, offsets } = await this.#arrange()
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
        const block = this.#blocks[nextBlock]!
        block.crc = crc32(bytes.subarray(at, block.end - sortedAt), block.crc)
        at = block.end - sortedAt
        if (at <= bytes.length) nextBlock += 1
      }
    }
    for (const part of parts) {
      const bytes = Buffer.allocUnsafeSlow(part.end - part.first)
      const crcs: number[] = []
      for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
        const chunk = bytes.subarray(at, at + BLOCK_BYTES)
        fill(chunk, part.first - first + at)
        addToChecksums(chunk, part.first - first + at)
        crcs.push(crc32(chunk))
        await endOfTick(this.#clock)
      }
      if (part.end < end) yield { ...part, bytes, crcs, logCrcs: part.crcs }
      else {
        const positions = await this.#rows(offsets)
        const directory = encodeDirectory(first, this.#blocks, positions)
        yield { ...part, bytes, crcs, logCrcs: part.crcs, window: { first, directory, positions } }
      }
    }
  }

  #addRest(position: number): void {
    const bytes = position - this.window.first - this.#starts.at(-1)!
    for (let left = bytes; left > 0; left -= SORTED_BLOCK_BYTES)
      this.#addPiece(REST_KEY, Math.min(left, SORTED_BLOCK_BYTES))
  }

  #addPiece(key: number, size: number): void {
    const queue = this.#queues.get(key) ?? { pieces: [], bytes: 0 }
    if (queue.bytes === 0) this.#queues.set(key, queue)
    queue.pieces.push(this.#starts.length - 1)
    queue.bytes += size
    this.#starts.push(this.#starts.at(-1)! + size)
  }

  #sizeOf(piece: number): number {
    return this.#starts[piece + 1]! - this.#starts[piece]!
  }

  /** Forms the blocks. Resolves to the pieces in sorted order, and the sorted offset of each. */
  async #arrange(): Promise<{ order: Uint32Array; offsets: Uint32Array }> {
    const order = new Uint32Array(this.#starts.length - 1)
    const offsets = new Uint32Array(order.length)
    let count = 0
    let end = 0
    let freeBytes = 0
    for (const key of Float64Array.from(this.#queues.keys()).sort()) {
      const { pieces, bytes } = this.#queues.get(key)!
      if (bytes > freeBytes || key === REST_KEY) freeBytes = 0
      for (const piece of pieces) {
        const size = this.#sizeOf(piece)
        if (size > freeBytes) {
          this.#blocks.push({ end, crc: 0, key })
          freeBytes = SORTED_BLOCK_BYTES
        }
        order[count++] = piece
        offsets[piece] = end
        end += size
        freeBytes -= size
        this.#blocks.at(-1)!.end = end
        if (count % TICK_PIECES === 0) await endOfTick(this.#clock)
      }
      if (bytes > SORTED_BLOCK_BYTES) freeBytes = 0
    }
    return { order, offsets }
  }

  /** Encodes the rows. Pieces that are adjacent in both orders share one. */
  async #rows(offsets: Uint32Array): Promise<Buffer> {
    const rows = Buffer.allocUnsafeSlow(offsets.length * ROW_BYTES)
    let at = 0
    for (let piece = 0; piece < offsets.length; piece++) {
      if ((piece + 1) % TICK_PIECES === 0) await endOfTick(this.#clock)
      if (piece > 0 && offsets[piece] === offsets[piece - 1]! + this.#sizeOf(piece - 1)) continue
      at = rows.writeUInt32BE(this.#starts[piece]!, at)
      at = rows.writeUInt32BE(offsets[piece]!, at)
    }
    return rows.subarray(0, at)
  }
}
