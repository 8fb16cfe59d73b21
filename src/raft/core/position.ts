/** Bytes that a blank record needs at the end of a segment: magic and length. */
export const BLANK_BYTES = 8

/**
 * Returns the position of an entry of `sizeBytes` after `previousEndBytes`: directly there, or at
 * the start of the next segment if it does not fit or would leave too little space for a blank
 * record. Leader and followers compute the same result.
 */
export function entryPosition(
  previousEndBytes: number,
  sizeBytes: number,
  segmentBytes: number
): number {
  const remainingBytes = segmentBytes - (previousEndBytes % segmentBytes)
  return remainingBytes - sizeBytes >= BLANK_BYTES
    ? previousEndBytes
    : previousEndBytes + remainingBytes
}
