/** Extends a consume queue at its old end. */
import { crc32 } from 'node:zlib'
import { putInt32, putInt64 } from '../../protocol/index.ts'
import type { StoreContext } from '../context.ts'
import type { KeyValueChange } from '../database/keyValueStore.ts'
import { type ConsumeQueue, UNIT_BYTES, unitPosition } from '../queues/consumeQueue.ts'

/** Consecutive units of a queue. */
export class Units {
  readonly first: number
  end: number
  #bytes = Buffer.alloc(16 * UNIT_BYTES)

  constructor(first: number) {
    this.first = first
    this.end = first
  }

  get bytes(): Buffer {
    return this.#bytes.subarray(0, (this.end - this.first) * UNIT_BYTES)
  }

  get firstPosition(): number {
    return unitPosition(this.#bytes, 0)
  }

  get lastPosition(): number {
    return unitPosition(this.#bytes, (this.end - this.first - 1) * UNIT_BYTES)
  }

  add(position: number, size: number, tagsCode: number): void {
    const at = (this.end - this.first) * UNIT_BYTES
    if (at === this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes], 2 * at)
    putInt64(this.#bytes, at, position)
    putInt32(this.#bytes, at + 8, size)
    putInt64(this.#bytes, at + 12, tagsCode)
    this.end += 1
  }
}

/**
 * Prepends units to a queue and extends the checksums over them. Call it within
 * `Checkpoints.amend`. It changes nothing once `isNeeded` returns false.
 */
export async function prependUnits(
  { files, machine }: Pick<StoreContext, 'files' | 'machine'>,
  queue: ConsumeQueue,
  { first, bytes }: Units,
  changes: KeyValueChange[],
  isNeeded: () => boolean
): Promise<void> {
  if (!isNeeded()) return
  const { geometry } = files.checks
  const end = first + bytes.length / UNIT_BYTES
  // The new units share this block, and its checksum, with the queue's first ones.
  const shared = geometry.blockFirst(end - 1)
  const sharedEnd = Math.min(geometry.blockEnd(shared), queue.flushedOffset)
  const block = sharedEnd > end ? await files.readBlock(queue, shared) : Buffer.alloc(0)
  if (block === null) throw files.damaged(queue, end, 'are damaged or missing')
  await files.write(queue, first, bytes)
  if (!isNeeded()) return
  const units = Buffer.concat([bytes, block.subarray((end - shared) * UNIT_BYTES)])
  const crcUpTo = (blockFirst: number, to: number): number =>
    crc32(units.subarray(Math.max(0, blockFirst - first) * UNIT_BYTES, (to - first) * UNIT_BYTES))
  for (let at = geometry.blockFirst(first); at <= shared; at = geometry.blockEnd(at)) {
    const blockEnd = geometry.blockEnd(at)
    if (blockEnd > queue.flushedOffset) queue.flushedCrc = crcUpTo(at, queue.flushedOffset)
    else changes.push(files.checks.record(queue, at, crcUpTo(at, blockEnd)))
    if (blockEnd > queue.syncedOffset) queue.syncedCrc = crcUpTo(at, queue.syncedOffset)
    files.evictBlock(queue, at)
  }
  queue.minOffset = first
  queue.checkedFrom = first
  machine.markDirty(queue)
}
