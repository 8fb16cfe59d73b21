/** Splits committed entries into parts. The log verifies each entry that it reads. */
import { crc32 } from 'node:zlib'
import { type Clock, endOfTick } from '../platform/index.ts'
import { type Entry, encodeBlank, type LogReader } from '../raft/index.ts'
import { redactEntry } from '../store/parts.ts'
import { BLOCK_BYTES, PART_BYTES, type PartChecksums, type Range, sliceAt } from './layout.ts'

/** Small, because the entries are verified and copied in one event loop tick. */
export const READ_BYTES = 256 * 1024

export interface Part extends Range, PartChecksums {
  readonly bytes: Buffer
  /** Checksums of the same range in log order, if the part is sorted. */
  readonly logCrcs?: readonly number[]
  /** The objects that describe a sorted window, if this is its last part. */
  readonly window?: { first: number; directory: Buffer; positions: Buffer }
}

/** Consecutive entries of one segment. `end` is that of the last one, or of the segment. */
export interface EntryRange extends Range {
  readonly firstIndex: number
  readonly lastIndex: number
}

/**
 * Yields the parts in order. `visit` sees each entry once, and `allocate` provides the memory. A
 * part with empty memory gets only its checksums.
 */
export async function* partsOf(
  { log, clock }: { readonly log: LogReader; readonly clock: Clock },
  range: EntryRange,
  visit: (entry: Entry) => void = () => {},
  allocate = ({ first, end }: Range): Buffer => Buffer.allocUnsafeSlow(end - first)
): AsyncGenerator<Part> {
  let position = range.first
  let part: (Part & { readonly crcs: number[] }) | null = null
  function* add(bytes: Buffer, entryPosition: number): Generator<Part> {
    for (let at = 0; at < bytes.length; ) {
      const slice = sliceAt(range, position, PART_BYTES)
      part ??= {
        ...slice,
        bytes: allocate(slice),
        entryPosition,
        crcs: []
      }
      const block = Math.floor((position - slice.first) / BLOCK_BYTES)
      const piece = bytes.subarray(at, at + sliceAt(slice, position, BLOCK_BYTES).end - position)
      if (part.bytes.length > 0) part.bytes.set(piece, position - slice.first)
      part.crcs[block] = crc32(piece, part.crcs[block] ?? 0)
      at += piece.length
      position += piece.length
      if (position < slice.end) continue
      yield part
      part = null
    }
  }
  for (let index = range.firstIndex; index <= range.lastIndex; ) {
    const entries = await log.readEntries(index, READ_BYTES)
    if (entries.length === 0) throw new Error(`the log has no entry ${index}`)
    for (const entry of entries) {
      if (index > range.lastIndex) break
      if (entry.index !== index || entry.position !== position)
        throw new Error(`entry ${index} is not at ${position} of the log`)
      visit(entry)
      yield* add(redactEntry(entry).bytes, position)
      index += 1
    }
    await endOfTick(clock)
  }
  if (position === range.end) return
  // On a disk anything may follow the blank record.
  const rest = Buffer.alloc(range.end - position)
  rest.set(encodeBlank(rest.length))
  yield* add(rest, range.end)
}
