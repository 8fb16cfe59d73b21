import { ENTRY_HEADER_BYTES, findHeader } from '../entry.ts'
import type { Segment, Segments } from '../segments.ts'
import { SEARCH_BYTES } from './scanner.ts'
import { ignoreUnreadable } from './unreadable.ts'

const CHUNK_BYTES = 1024 * 1024

interface Range {
  readonly at: number
  readonly length: number
}

export interface Leftovers {
  /** Whether anything was written there. */
  readonly found: boolean
  /** Ranges within the segment in which the log ends. */
  readonly ranges: readonly Range[]
}

/** Scans for remains of writes after the end of the log. */
export async function findLeftovers(
  segments: Segments,
  end: number,
  powerLoss: boolean
): Promise<Leftovers> {
  // A killed process leaves its writes in order, with at most one pending, so a short scan
  // suffices.
  const lengthMax = powerLoss ? Number.MAX_SAFE_INTEGER : SEARCH_BYTES
  let found = false
  let last = segments.list.length - 1
  for (; last > 0 && segments.list[last]!.firstPosition >= end; last--)
    found ||= (await rangesAfter(segments, segments.list[last]!, 0, lengthMax)).length > 0
  const segment = segments.list[last]!
  const ranges = await rangesAfter(segments, segment, end - segment.firstPosition, lengthMax)
  return { found: found || ranges.length > 0, ranges }
}

/**
 * Overwrites the remains after the end with zeros, last ones first, and removes later segments.
 * Otherwise they could be mistaken for entries once others are written before them (R-L5).
 */
export async function wipe(segments: Segments, end: number, { ranges }: Leftovers): Promise<void> {
  while (segments.list.length > 1 && segments.last().firstPosition >= end)
    await segments.retireLast()
  await segments.disk.syncDirectory(segments.directory)
  await segments.using(segments.last(), async file => {
    for (const { at, length } of ranges.toReversed()) await file.write([Buffer.alloc(length)], at)
    if (ranges.length > 0) await file.datasync()
  })
}

/**
 * Returns the ranges after the log's end `from` that contain anything but zeros in the zero
 * padding, or headers that name their own positions.
 */
async function rangesAfter(
  segments: Segments,
  segment: Segment,
  from: number,
  lengthMax: number
): Promise<Range[]> {
  const buffer = Buffer.allocUnsafe(CHUNK_BYTES + ENTRY_HEADER_BYTES)
  const found: Range[] = []
  const scan = async (at: number, length: number, hasLeftovers: (bytes: Buffer) => boolean) => {
    let bytesRead = length
    try {
      bytesRead = await segments.read(segment, buffer, length, at)
      if (!hasLeftovers(buffer.subarray(0, bytesRead))) return
    } catch (error) {
      ignoreUnreadable(error)
    }
    found.push({ at, length: bytesRead })
  }
  const clearance = segments.zeroPadding(from)
  await scan(from, clearance.length, bytes => !bytes.equals(clearance.subarray(0, bytes.length)))
  const end = Math.min(segment.preparedBytes, from + lengthMax)
  for (let at = from; at < end; at += CHUNK_BYTES) {
    const length = Math.min(CHUNK_BYTES + ENTRY_HEADER_BYTES, end - at)
    await scan(at, length, bytes => findHeader(bytes, segment.firstPosition + at) !== -1)
  }
  return found
}
