/**
 * The parts of LevelDB's file formats needed to verify files (see its table_format.md,
 * log_format.md and impl.md). LevelDB verifies checksums of tables only with an option that its
 * Node.js binding lacks, and silently skips damaged records of its log.
 */
const CRC32C_POLYNOMIAL = 0x82f63b78
const MASK_DELTA = 0xa282ead8

const CRC_TABLES = crcTables()

function crcTables(): Uint32Array[] {
  const first = new Uint32Array(256)
  for (let i = 0; i < 256; i++) {
    let crc = i
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ CRC32C_POLYNOMIAL : crc >>> 1
    first[i] = crc >>> 0
  }
  const tables = [first]
  for (let n = 1; n < 4; n++) {
    const before = tables[n - 1]!
    tables.push(before.map(crc => (crc >>> 8) ^ first[crc & 0xff]!))
  }
  return tables
}

/** CRC-32C, four bytes per step. */
export function crc32c(bytes: Uint8Array, from = 0, to = bytes.length): number {
  const [t0, t1, t2, t3] = CRC_TABLES as [Uint32Array, Uint32Array, Uint32Array, Uint32Array]
  let crc = 0xffffffff
  let at = from
  for (; at + 4 <= to; at += 4) {
    const word =
      crc ^ (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24))
    crc = t3[word & 0xff]! ^ t2[(word >>> 8) & 0xff]! ^ t1[(word >>> 16) & 0xff]! ^ t0[word >>> 24]!
  }
  for (; at < to; at++) crc = (crc >>> 8) ^ t0[(crc ^ bytes[at]!) & 0xff]!
  return ~crc >>> 0
}

/**
 * Returns the CRC as LevelDB stores it. It masks CRCs, because a CRC over data that contains CRCs
 * is weak.
 */
export function maskedCrc(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0
}

/** Reads consecutive varints and length-prefixed bytes. Throws RangeError at the end. */
export class VarintReader {
  readonly bytes: Buffer
  at: number

  constructor(bytes: Buffer, at = 0) {
    this.bytes = bytes
    this.at = at
  }

  get isAtEnd(): boolean {
    return this.at >= this.bytes.length
  }

  number(): number {
    let value = 0
    for (let factor = 1; factor <= 2 ** 49; factor *= 128) {
      const byte = this.bytes.readUInt8(this.at++)
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
    throw new RangeError('a number is too long')
  }

  slice(): Buffer {
    const length = this.number()
    this.at += length
    if (this.at > this.bytes.length) throw new RangeError('a slice runs past the end')
    return this.bytes.subarray(this.at - length, this.at)
  }
}

const LOG_BLOCK_BYTES = 32_768
const LOG_HEADER_BYTES = 7
const RecordType = { zero: 0, full: 1, first: 2, middle: 3, last: 4 } as const

export interface LevelLogRecord {
  /** Start of the record's first fragment. */
  readonly at: number
  /** Views of the file. A batch of 0.4.0 can be too large to copy. */
  readonly parts: readonly Buffer[]
}

export interface LevelLog {
  readonly records: readonly LevelLogRecord[]
  /**
   * Start of the first damaged fragment; -1 if there is none. Zeros, and a fragment truncated by
   * the end of the file, count as the end.
   */
  readonly badAt: number
  /** Whether complete records follow the damaged fragment. */
  readonly hasLaterRecords: boolean
}

/** Whether the bytes from `at` on are zeros: the first is, and each equals its successor. */
function isZeroFrom(file: Buffer, at: number): boolean {
  return file[at] === 0 && file.subarray(at, -1).equals(file.subarray(at + 1))
}

/** Reads the records of a log or a manifest. */
export function readLevelLog(file: Buffer): LevelLog {
  const records: LevelLogRecord[] = []
  let badAt = -1
  let hasLaterRecords = false
  let parts: Buffer[] = []
  let recordAt = 0
  for (let at = 0; at + LOG_HEADER_BYTES <= file.length; ) {
    const blockEnd = at - (at % LOG_BLOCK_BYTES) + LOG_BLOCK_BYTES
    if (blockEnd - at < LOG_HEADER_BYTES) {
      at = blockEnd
      continue
    }
    const length = file.readUInt16LE(at + 4)
    const type = file.readUInt8(at + 6)
    const end = at + LOG_HEADER_BYTES + length
    if (type === RecordType.zero && length === 0) {
      // Data may follow zeros: pages of an unsynced file reach the disk in any order.
      if (badAt === -1 && isZeroFrom(file, at)) break
      if (badAt === -1) badAt = parts.length > 0 ? recordAt : at
      parts = []
      at = blockEnd
      continue
    }
    if (end > file.length && end <= blockEnd) break
    const isValid =
      end <= blockEnd &&
      type <= RecordType.last &&
      maskedCrc(crc32c(file, at + 6, end)) === file.readUInt32LE(at)
    const continues = type === RecordType.middle || type === RecordType.last
    if (!isValid || continues !== parts.length > 0) {
      if (badAt === -1) badAt = parts.length > 0 ? recordAt : at
      if (!isValid) {
        parts = []
        at = blockEnd
        continue
      }
      parts = []
      if (continues) {
        at = end
        continue
      }
    }
    if (parts.length === 0) recordAt = at
    parts.push(file.subarray(at + LOG_HEADER_BYTES, end))
    at = end
    if (type !== RecordType.full && type !== RecordType.last) continue
    if (badAt === -1) records.push({ at: recordAt, parts })
    else hasLaterRecords = true
    parts = []
  }
  return { records, badAt, hasLaterRecords }
}
