/** Sorts the pieces of a window by their queues, and groups them into blocks (directory.ts). */
import { type Clock, endOfTick } from '../../platform/index.ts'
import { REST_KEY, SORTED_BLOCK_BYTES } from './directory.ts'

/** Work of one event loop tick. */
const TICK_PIECES = 16_384

export interface Arrangement {
  /** The numbers of the pieces, in sorted order. */
  readonly order: Uint32Array
  /** The sorted offset of each piece. */
  readonly offsets: Uint32Array
  /** Their checksums are 0, for the caller to compute. */
  readonly blocks: { end: number; crc: number; readonly key: number }[]
}

/** Pieces are numbered from 0, in log order. */
export class Pieces {
  /** Unsorted offset of each piece, and the end of the last one. */
  readonly starts: number[] = [0]
  readonly #queues = new Map<number, { readonly pieces: number[]; bytes: number }>()

  /** `key`: a result of `queueKey`, or `REST_KEY`. `size`: at least one byte. */
  add(key: number, size: number): void {
    const queue = this.#queues.get(key) ?? { pieces: [], bytes: 0 }
    if (queue.bytes === 0) this.#queues.set(key, queue)
    queue.pieces.push(this.starts.length - 1)
    queue.bytes += size
    this.starts.push(this.starts.at(-1)! + size)
  }

  sizeOf(piece: number): number {
    return this.starts[piece + 1]! - this.starts[piece]!
  }

  async arrange(clock: Clock): Promise<Arrangement> {
    const order = new Uint32Array(this.starts.length - 1)
    const offsets = new Uint32Array(order.length)
    const blocks: Arrangement['blocks'] = []
    let count = 0
    let end = 0
    let freeBytes = 0
    for (const key of Float64Array.from(this.#queues.keys()).sort()) {
      const { pieces, bytes } = this.#queues.get(key)!
      if (bytes > freeBytes || key === REST_KEY) freeBytes = 0
      for (const piece of pieces) {
        const size = this.sizeOf(piece)
        if (size > freeBytes) {
          blocks.push({ end, crc: 0, key })
          freeBytes = SORTED_BLOCK_BYTES
        }
        order[count++] = piece
        offsets[piece] = end
        end += size
        freeBytes -= size
        blocks.at(-1)!.end = end
        if (count % TICK_PIECES === 0) await endOfTick(clock)
      }
      if (bytes > SORTED_BLOCK_BYTES) freeBytes = 0
    }
    return { order, offsets, blocks }
  }
}
