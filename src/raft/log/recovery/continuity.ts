import { type Entry, entryBytesMax, entryPrevCrc, positionAfter } from '../entry.ts'

/** The end of a log, which the next entry must continue. */
export interface LogEnd {
  readonly lastIndex: number
  readonly lastTerm: number
  readonly lastHeaderCrc: number
  readonly endPosition: number
}

/** Throws unless `entry` continues the log: index, position, chain of CRCs, term. */
export function assertContinuesLog(entry: Entry, end: LogEnd, segmentBytes: number): void {
  const { index, position, term, bytes } = entry
  if (index !== end.lastIndex + 1)
    throw new Error(`entry ${index} does not follow ${end.lastIndex}`)
  const expected = positionAfter(end.endPosition, bytes.length, segmentBytes)
  if (position !== expected || bytes.length > entryBytesMax(segmentBytes)) {
    throw new Error(
      `entry ${index} of ${bytes.length} bytes is at position ${position}, expected ${expected}`
    )
  }
  if (entryPrevCrc(bytes) !== end.lastHeaderCrc || term < end.lastTerm) {
    throw new Error(
      `entry ${index} of term ${term} does not continue the chain of ${end.lastIndex} of term ${end.lastTerm}`
    )
  }
}
