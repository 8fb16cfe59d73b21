import { crc32 } from 'node:zlib'
import type { KeyValueChange } from '../store/index.ts'
import { type ConsumeQueue, type TieredHost, UNIT_BYTES } from '../store/parts.ts'

/**
 * Prepends units to a queue and extends the checksums over them. Call it within
 * `Checkpoints.amend`. It changes nothing once `isNeeded` returns false.
 */
export async function prependUnits(
  { files, machine }: Pick<TieredHost, 'files' | 'machine'>,
  queue: ConsumeQueue,
  { first, bytes }: { readonly first: number; readonly bytes: Buffer },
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
