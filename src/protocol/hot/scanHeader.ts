import { getInt16, getInt32, getUint16 } from '../bytes.ts'
import { BINARY_HEADER_FIXED_BYTES } from '../frames/binaryHeader.ts'
import { SerializeType } from '../frames/command.ts'
import type { Frame } from '../frames/frame.ts'
import type { HotHeader } from './hotHeader.ts'
import { scanJsonHeader } from './scanJson.ts'

/**
 * Fills `into` from the frame's header. Returns false if only `decodeCommand` can read it or report
 * what is wrong with it; the content of `into` is then undefined.
 */
export function scanHeader(frame: Frame, into: HotHeader): boolean {
  into.reset()
  into.serializeType = frame.serializeType
  const scanned =
    frame.serializeType === SerializeType.ROCKETMQ
      ? scanBinary(frame, into)
      : scanJsonHeader(frame.bytes, frame.headerAt, frame.bodyAt, into)
  return scanned && into.complete()
}

function scanBinary(frame: Frame, into: HotHeader): boolean {
  const bytes = frame.bytes
  const end = frame.bodyAt
  let at = frame.headerAt
  if (end - at < BINARY_HEADER_FIXED_BYTES) return false
  into.code = getInt16(bytes, at)
  into.language = bytes[at + 2]!
  into.version = getInt16(bytes, at + 3)
  into.opaque = getInt32(bytes, at + 5)
  into.commandFlag = getInt32(bytes, at + 9)
  const remarkBytes = getInt32(bytes, at + 13)
  at += 17
  if (remarkBytes < 0 || at + remarkBytes + 4 > end) return false
  at += remarkBytes
  const mapEnd = at + 4 + getInt32(bytes, at)
  at += 4
  if (mapEnd < at || mapEnd > end) return false
  while (at < mapEnd) {
    if (at + 6 > mapEnd) return false
    const keyBytes = getUint16(bytes, at)
    const keyAt = at + 2
    if (keyAt + keyBytes + 4 > mapEnd) return false
    const valueBytes = getInt32(bytes, keyAt + keyBytes)
    const valueAt = keyAt + keyBytes + 4
    at = valueAt + valueBytes
    if (valueBytes < 0 || at > mapEnd) return false
    // An empty value counts as absent. It might remove an earlier one, so `decodeCommand` decides.
    if (valueBytes === 0) return false
    if (!into.setField(bytes, keyAt, keyBytes, bytes, valueAt, valueBytes)) return false
  }
  return true
}
