import { crc32 } from '../../platform/index.ts'
import { BLANK_BYTES, type EntryLocation } from '../core/index.ts'

/**
 * The core defines how positions are computed, because leader, followers and files must agree on
 * it.
 */
export { entryPosition as positionAfter } from '../core/index.ts'

/**
 * One entry of the log: a batch, as a header of 64 bytes and the body, big-endian.
 *
 *    0  u32  magic
 *    4  u32  size        header + body
 *    8  u64  index       from 1; 0 means "nothing"
 *   16  u64  term        never lower than the one before
 *   24  u64  position    of this header in the log, the same on all replicas
 *   32  u8   kind        EntryKind
 *   33  u8   version     1
 *   34  u16  flags
 *   36  u32  count       messages or commands in the body
 *   40  u32  bodyCrc     CRC-32, IEEE
 *   44  u32  prevCrc     headerCrc of the entry before: a chain, 0 before the first
 *   48  u64  timeMs
 *   56  u32  reserved    0, except in a placeholder
 *   60  u32  headerCrc   over bytes 0-59
 *
 * The last bytes of a segment, in which no entry fits, are a blank record: magic 4, length 4, then
 * anything.
 */
export const ENTRY_HEADER_BYTES = 64
/** Maximum size of an entry, header included. */
export const ENTRY_BYTES_MAX = 16 * 1024 * 1024
export const ENTRY_MAGIC = 0x4c444d51
const ENTRY_VERSION = 1
const MAGIC_BYTES = Buffer.alloc(4)
MAGIC_BYTES.writeUInt32BE(ENTRY_MAGIC)
export const BLANK_MAGIC = 0x4c444d42
export const BLANK_HEADER_BYTES: number = BLANK_BYTES

export const EntryKind = { messages: 1, commands: 2, configuration: 3, noop: 4 } as const
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind]

/**
 * Flag of a configuration entry or no-op: acknowledged entries may be missing before it (R-F1).
 * Lower bits belong to the state machine.
 */
export const FLAG_FORK = 0x8000
// 0x4000 is reserved: 0.3.0 and 0.4.0 may set it with `FLAG_FORK`.

/** Flag of a no-op that takes the place of a lost entry (R-D15). */
const FLAG_PLACEHOLDER = 0x2000
/** The polynomial of CRC-32, with its bits reversed. */
const CRC_POLYNOMIAL = 0xedb88320

/** `bytes` are header and body together; the other fields repeat the header's. */
export interface Entry extends Omit<EntryHeader, 'prevCrc'> {
  readonly bytes: Buffer
}

export interface EntryHeader {
  readonly index: number
  readonly term: number
  /** First byte of the header, counted from the start of the log. */
  readonly position: number
  readonly kind: EntryKind
  readonly flags: number
  readonly count: number
  readonly timeMs: number
  /** `headerCrc` of the entry before. */
  readonly prevCrc: number
}

const TWO_32 = 4_294_967_296

export function getUint64(buffer: Buffer, at: number): number {
  return buffer.readUInt32BE(at) * TWO_32 + buffer.readUInt32BE(at + 4)
}

export function putUint64(buffer: Buffer, value: number, at: number): void {
  buffer.writeUInt32BE(Math.floor(value / TWO_32), at)
  buffer.writeUInt32BE(value % TWO_32, at + 4)
}

export const entryMagic = (b: Buffer, at = 0): number => b.readUInt32BE(at)
export const entrySize = (b: Buffer, at = 0): number => b.readUInt32BE(at + 4)
export const entryIndex = (b: Buffer, at = 0): number => getUint64(b, at + 8)
export const entryTerm = (b: Buffer, at = 0): number => getUint64(b, at + 16)
export const entryPosition = (b: Buffer, at = 0): number => getUint64(b, at + 24)
const entryKind = (b: Buffer, at = 0): number => b.readUInt8(at + 32)
export const entryBodyCrc = (b: Buffer, at = 0): number => b.readUInt32BE(at + 40)
export const entryPrevCrc = (b: Buffer, at = 0): number => b.readUInt32BE(at + 44)
export const entryTimeMs = (b: Buffer, at = 0): number => getUint64(b, at + 48)
export const entryHeaderCrc = (b: Buffer, at = 0): number => b.readUInt32BE(at + 60)

/**
 * Writes the header into the first 64 bytes of `bytes` and returns the entry. The rest of `bytes`
 * must be the finished body, with physical offsets and store times, because its CRC is computed
 * here. Throws a RangeError if it would end at 2^53 or later, where positions are not exact.
 */
export function sealEntry(bytes: Buffer, header: EntryHeader): Entry {
  if (header.position + bytes.length > Number.MAX_SAFE_INTEGER)
    throw new RangeError('the log has reached 8 PiB: move its topics to a new broker group')
  bytes.writeUInt32BE(ENTRY_MAGIC, 0)
  bytes.writeUInt32BE(bytes.length, 4)
  putUint64(bytes, header.index, 8)
  putUint64(bytes, header.term, 16)
  putUint64(bytes, header.position, 24)
  bytes.writeUInt8(header.kind, 32)
  bytes.writeUInt8(ENTRY_VERSION, 33)
  bytes.writeUInt16BE(header.flags, 34)
  bytes.writeUInt32BE(header.count, 36)
  bytes.writeUInt32BE(crc32(bytes.subarray(ENTRY_HEADER_BYTES)), 40)
  bytes.writeUInt32BE(header.prevCrc, 44)
  putUint64(bytes, header.timeMs, 48)
  bytes.writeUInt32BE(0, 56)
  bytes.writeUInt32BE(crc32(bytes.subarray(0, 60)), 60)
  return decodeEntry(bytes)
}

/**
 * Returns the header of a blank record, for a segment with `length` bytes left in which no entry
 * fits.
 */
export function encodeBlank(length: number): Buffer {
  const header = Buffer.alloc(BLANK_HEADER_BYTES)
  header.writeUInt32BE(BLANK_MAGIC, 0)
  header.writeUInt32BE(length, 4)
  return header
}

/** Decodes the header of verified bytes, without checks. */
export function decodeEntry(bytes: Buffer): Entry {
  return {
    index: getUint64(bytes, 8),
    term: getUint64(bytes, 16),
    position: getUint64(bytes, 24),
    kind: bytes.readUInt8(32) as EntryKind,
    flags: bytes.readUInt16BE(34),
    count: bytes.readUInt32BE(36),
    timeMs: getUint64(bytes, 48),
    bytes
  }
}

/** Whether the 64 bytes at `at` are a valid header: magic, version, kind, size, CRC. */
export function isHeaderValid(buffer: Buffer, at = 0): boolean {
  if (at + ENTRY_HEADER_BYTES > buffer.length) return false
  if (buffer.readUInt32BE(at) !== ENTRY_MAGIC) return false
  if (crc32(buffer.subarray(at, at + 60)) !== buffer.readUInt32BE(at + 60)) return false
  const size = entrySize(buffer, at)
  const kind = entryKind(buffer, at)
  return (
    buffer.readUInt8(at + 33) === ENTRY_VERSION &&
    kind >= EntryKind.messages &&
    kind <= EntryKind.noop &&
    size >= ENTRY_HEADER_BYTES &&
    size <= ENTRY_BYTES_MAX
  )
}

/**
 * Returns the offset of the first valid header at or after `from` that names its own position; -1
 * if there is none. `position` is that of `bytes` in the log. Remains of a trimmed segment name
 * other positions.
 */
export function findHeader(bytes: Buffer, position: number, from = 0): number {
  let at = bytes.indexOf(MAGIC_BYTES, from)
  for (
    ;
    at !== -1 && at + ENTRY_HEADER_BYTES <= bytes.length;
    at = bytes.indexOf(MAGIC_BYTES, at + 1)
  )
    // The checksum comes last, because a message's body may consist of nothing but the magic.
    if (entryPosition(bytes, at) === position + at && isHeaderValid(bytes, at)) return at
  return -1
}

/** Whether the body after a valid header at `at` is complete and matches the header's CRC. */
export function isBodyValid(buffer: Buffer, at = 0): boolean {
  const end = at + entrySize(buffer, at)
  return (
    end <= buffer.length &&
    crc32(buffer.subarray(at + ENTRY_HEADER_BYTES, end)) === entryBodyCrc(buffer, at)
  )
}

/** Whether `bytes` are exactly one valid entry. */
export function isEntryValid(bytes: Buffer): boolean {
  return isHeaderValid(bytes) && entrySize(bytes) === bytes.length && isBodyValid(bytes)
}

/**
 * Throws unless the entry's bytes still begin with its own valid header. Entries are views of
 * pooled memory, so one that was released too early shows another entry or arbitrary bytes.
 */
export function assertOwnHeader({ index, term, position, bytes }: Entry): void {
  const isOwn =
    isHeaderValid(bytes) &&
    entrySize(bytes) === bytes.length &&
    entryIndex(bytes) === index &&
    entryTerm(bytes) === term &&
    entryPosition(bytes) === position
  if (!isOwn) throw new Error(`invariant violated: entry ${index} in memory has its own header`)
}

export function locationOf({ index, term, position, bytes }: Entry): EntryLocation {
  return { index, term, position, sizeBytes: bytes.length, headerCrc: entryHeaderCrc(bytes) }
}

/** Returns the size of the largest entry that fits into a segment. */
export function entryBytesMax(segmentBytes: number): number {
  return Math.min(ENTRY_BYTES_MAX, segmentBytes - BLANK_HEADER_BYTES)
}

/**
 * Returns an entry of zeros with the location and header CRC of a lost one, so that the chain and
 * all positions stay valid. The reserved field has the value that results in this CRC.
 */
export function placeholderFor(lost: EntryLocation, prevCrc: number, timeMs: number): Entry {
  const header = { ...lost, kind: EntryKind.noop, flags: FLAG_PLACEHOLDER, count: 0 }
  const entry = sealEntry(Buffer.alloc(lost.sizeBytes), { ...header, prevCrc, timeMs })
  // A CRC is linear: undoing its last 32 steps on the difference yields the last four bytes.
  let bits = entryHeaderCrc(entry.bytes) ^ lost.headerCrc
  for (let i = 0; i < 32; i++) bits = bits < 0 ? ((bits ^ CRC_POLYNOMIAL) << 1) | 1 : bits << 1
  entry.bytes.writeInt32LE(bits, 56)
  entry.bytes.writeUInt32BE(lost.headerCrc, 60)
  return entry
}

export function isPlaceholder({ kind, flags }: Entry): boolean {
  return kind === EntryKind.noop && flags === FLAG_PLACEHOLDER
}
