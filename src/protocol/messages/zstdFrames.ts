/**
 * Finds the frames of a zstd body (RFC 8878, 3.1). Node.js 22 decodes only the first frame, and
 * returns a part of a truncated one without an error, so its decoder gets whole frames one by one.
 */
import { skippableFrameBytes } from './lz4.ts'

export const ZSTD_MAGIC = 0xfd2fb528
const FLAG_SINGLE_SEGMENT = 0x20
const FLAG_CHECKSUM = 0x04
const DICTIONARY_ID_BYTES = [0, 1, 2, 4]
const BLOCK_HEADER_BYTES = 3
/** A block of one byte, which is repeated. */
const BLOCK_RLE = 1

/** Yields the frames that have data. Throws RangeError if the body is not a series of frames. */
export function* zstdFrames(body: Buffer): Generator<Buffer> {
  for (let at = 0; at < body.length; ) {
    const skipped = skippableFrameBytes(body, at)
    const end = skipped === 0 ? frameEnd(body, at) : at + skipped
    if (end > body.length) throw new RangeError('the zstd body ends within a frame')
    if (skipped === 0) yield body.subarray(at, end)
    at = end
  }
}

function frameEnd(body: Buffer, start: number): number {
  if (body.readUInt32LE(start) !== ZSTD_MAGIC) throw new RangeError('this is not a zstd frame')
  const flags = body.readUInt8(start + 4)
  const isSingleSegment = (flags & FLAG_SINGLE_SEGMENT) !== 0
  const windowBytes = isSingleSegment ? 0 : 1
  const sizeBytes = [isSingleSegment ? 1 : 0, 2, 4, 8][flags >> 6]!
  let at = start + 5 + windowBytes + DICTIONARY_ID_BYTES[flags & 3]! + sizeBytes
  for (let isLast = false; !isLast; ) {
    const header = body.readUIntLE(at, BLOCK_HEADER_BYTES)
    isLast = (header & 1) !== 0
    at += BLOCK_HEADER_BYTES + (((header >> 1) & 3) === BLOCK_RLE ? 1 : header >> 3)
  }
  return at + ((flags & FLAG_CHECKSUM) === 0 ? 0 : 4)
}
