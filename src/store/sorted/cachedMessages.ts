/**
 * Finds the messages of cached sorted blocks by log position. Each message has its position in its
 * header, so a consumer reads no rows for them.
 */
import { partitionPoint } from '../../platform/index.ts'
import { StoredMessageView } from '../storedMessageView.ts'
import { type Directory, keyOfMessage, REST_KEY } from './directory.ts'

/** Log that one map covers. A single map would stall the event loop whenever it is rehashed. */
const SHARD_BYTES = 4 * 1024 * 1024
/** Estimated memory of a message's entries, bytes. */
export const CACHED_MESSAGE_BYTES = 64

export interface CachedBlock {
  readonly directory: Directory
  readonly number: number
  readonly bytes: Buffer
}

/** The messages of one queue in a block. */
export interface QueueSlice<Block extends CachedBlock = CachedBlock> {
  readonly block: Block
  readonly key: number
  readonly positions: number[]
  /** Offset of each message in the block, and the end of the last one. */
  readonly offsets: number[]
  wasConsumed: boolean
}

export class CachedMessages<Block extends CachedBlock = CachedBlock> {
  readonly #shards = new Map<number, Map<number, QueueSlice<Block>>>()
  readonly #view = new StoredMessageView()

  /** Adds the messages of a verified block. */
  add(block: Block): QueueSlice<Block>[] {
    const { directory, number, bytes } = block
    const slices: QueueSlice<Block>[] = []
    if (directory.keyOf(number) === REST_KEY) return slices
    const view = this.#view
    for (let at = 0; view.read(bytes, at, bytes.length) === null; at += view.size) {
      const key = keyOfMessage(view)
      if (slices.at(-1)?.key !== key)
        slices.push({ block, key, positions: [], offsets: [at], wasConsumed: false })
      const slice = slices.at(-1)!
      slice.positions.push(view.physicalOffset)
      slice.offsets.push(at + view.size)
      const shard = shardOf(view.physicalOffset)
      if (!this.#shards.has(shard)) this.#shards.set(shard, new Map())
      this.#shards.get(shard)!.set(view.physicalOffset % SHARD_BYTES, slice)
    }
    return slices
  }

  remove(slices: readonly QueueSlice[]): void {
    for (const { positions } of slices)
      for (const position of positions) {
        const shard = this.#shards.get(shardOf(position))
        shard?.delete(position % SHARD_BYTES)
        if (shard?.size === 0) this.#shards.delete(shardOf(position))
      }
  }

  /** Returns the slice with the message that starts at this position. */
  find(position: number): QueueSlice<Block> | undefined {
    return this.#shards.get(shardOf(position))?.get(position % SHARD_BYTES)
  }
}

function shardOf(position: number): number {
  return Math.floor(position / SHARD_BYTES)
}

/** Returns up to `length` bytes from a message on, as far as the next ones follow it in the log. */
export function bytesAt(slice: QueueSlice, position: number, length: number): Buffer {
  const { block, positions, offsets } = slice
  let i = partitionPoint(positions.length, each => positions[each]! < position)
  const at = offsets[i++]!
  while (offsets[i]! - at < length && positions[i] === position + offsets[i]! - at) i += 1
  return block.bytes.subarray(at, Math.min(at + length, offsets[i]!))
}
