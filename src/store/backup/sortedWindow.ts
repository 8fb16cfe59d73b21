/**
 * Format of a window: up to 128 MiB of a sealed segment, reordered (R-H14). Its messages come
 * first, by topic, queue and position. The rest follows in log order: entry headers, commands,
 * padding, and messages that cross the window's bounds. The bytes are stored in parts like those of
 * the log, in the folder `sorted`. The objects `directories/<position>` and `positions/<position>`
 * have its directory and its rows (sorted/directory.ts). A row describes the bytes up to the next.
 */
import { partitionPoint } from '../../platform/index.ts'
import { type Directory, ROW_BYTES } from '../sorted/directory.ts'
import { nameOf, PART_BYTES, withAttempt } from './backupFiles.ts'

/** A queue gets more messages for a request from a larger window, but it is sorted in memory. */
export const WINDOW_BYTES = 8 * PART_BYTES
/** Size of a read that restores the log's order. */
const READ_BYTES = 4 * 1024 * 1024

/** Returns the names of the objects that describe a window. They have its last part's attempt. */
export function windowNames(
  folder: string,
  first: number,
  attempt: number
): { directory: string; positions: string } {
  const name = withAttempt(nameOf(first), attempt)
  return { directory: `${folder}/directories/${name}`, positions: `${folder}/positions/${name}` }
}

/** @throws Error if these are not the block's bytes (R-H6). */
export function verifyBlock(directory: Directory, block: number, bytes: Buffer): void {
  if (directory.hasBlock(block, bytes)) return
  const at = directory.startOf(block)
  const part = nameOf(directory.first + at - (at % PART_BYTES))
  throw new Error(`sorted/log/${part} is damaged in the block from byte ${at % PART_BYTES} on`)
}

/**
 * Resolves to the bytes [first, end) of the log, which lie in one window. `rows` are all of its
 * rows, and `read` resolves to the blocks [from, until); both must be verified.
 */
export async function inLogOrder(
  directory: Directory,
  rows: Buffer,
  { first, end }: { readonly first: number; readonly end: number },
  read: (from: number, until: number) => Promise<Buffer>
): Promise<Buffer> {
  const log = Buffer.allocUnsafeSlow(end - first)
  const view = new DataView(rows.buffer, rows.byteOffset, rows.length)
  const shift = first - directory.first
  const rowAfter = (offset: number): number =>
    ROW_BYTES *
    partitionPoint(rows.length / ROW_BYTES, row => view.getUint32(row * ROW_BYTES) <= offset)
  const [rowsAt, rowsEnd] = [rowAfter(shift) - ROW_BYTES, rowAfter(shift + log.length - 1)]
  for (let from = 0; from < directory.blocks; ) {
    const until = directory.blockAfter(from, READ_BYTES)
    const [readAt, readEnd] = [directory.startOf(from), directory.startOf(until)]
    let blocks: Buffer | null = null
    for (let row = rowsAt; row < rowsEnd; row += ROW_BYTES) {
      const next = row + ROW_BYTES
      const rowAt = view.getUint32(row) - shift
      const rowEnd = next < rows.length ? view.getUint32(next) - shift : log.length
      const toSorted = view.getUint32(row + 4) - rowAt
      const copyAt = Math.max(0, rowAt, readAt - toSorted)
      const copyEnd = Math.min(log.length, rowEnd, readEnd - toSorted)
      if (copyAt >= copyEnd) continue
      blocks ??= await read(from, until)
      blocks.copy(log, copyAt, copyAt + toSorted - readAt, copyEnd + toSorted - readAt)
    }
    from = until
  }
  return log
}
