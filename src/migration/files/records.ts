import {
  ByteRange,
  bodyCrcOf,
  getBodyCrc,
  getBodyRange,
  getInt32,
  getPhysicalOffset,
  isStoredMessage,
  MAGIC_BLANK,
  putInt32,
  putInt64,
  STORED_MESSAGE_FIXED_BYTES
} from '../../protocol/index.ts'

/** Header of an entry: magic, size, index, term, position, channel, two checksums, body length. */
export const LEDGER_HEADER_BYTES = 48
const LEDGER_BLANK_BYTES = 8
const LEDGER_BLANK = -1
export const LEDGER_MESSAGE = 1
const LEDGER_MAGIC_MAX = 3

/**
 * `messageAt`: null if the record holds no message. `blankEnd`: the record is the unused end of a
 * file. `null`: more bytes are needed. `end`: no complete record is here.
 */
export type RecordStep =
  { messageAt: number | null; next: number } | { blankEnd: number } | 'end' | null

/** Reads the record at `at`. `position` is its log position, which a message also contains. */
export type RecordReader = (bytes: Buffer, at: number, position: number) => RecordStep

/** Reads a record of RocketMQ's CommitLog. */
export function recordAt(bytes: Buffer, at: number, position: number): RecordStep {
  if (at + 8 > bytes.length) return null
  const size = getInt32(bytes, at)
  if (bytes.readUInt32BE(at + 4) === MAGIC_BLANK) return { blankEnd: at + size }
  if (size < STORED_MESSAGE_FIXED_BYTES) return 'end'
  if (at + size > bytes.length) return null
  return isIntact(bytes, at, size, position) ? { messageAt: at, next: at + size } : 'end'
}

/** Whether an entry of DLedger begins with these bytes. */
export function isLedgerMagic(magic: number): boolean {
  return magic >= LEDGER_MESSAGE && magic <= LEDGER_MAGIC_MAX
}

/** Reads an entry of a DLedger member's log. */
export function ledgerRecordAt(bytes: Buffer, at: number, position: number): RecordStep {
  if (at + LEDGER_BLANK_BYTES > bytes.length) return null
  const magic = getInt32(bytes, at)
  const size = getInt32(bytes, at + 4)
  if (magic === LEDGER_BLANK) return { blankEnd: at + size }
  if (!isLedgerMagic(magic) || size < LEDGER_HEADER_BYTES) return 'end'
  if (at + size > bytes.length) return null
  const next = at + size
  if (magic !== LEDGER_MESSAGE) return { messageAt: null, next }
  const messageAt = at + LEDGER_HEADER_BYTES
  return isIntact(bytes, messageAt, next - messageAt, position + LEDGER_HEADER_BYTES)
    ? { messageAt, next }
    : 'end'
}

/** An entry of a DLedger log. */
export interface LedgerEntry {
  readonly magic: number
  /** Bytes in the log, with its header. */
  readonly size: number
  readonly index: number
  readonly term: number
  readonly pos: number
  readonly body: Buffer
}

const header = Buffer.alloc(LEDGER_HEADER_BYTES)

/**
 * Writes entries in their log format from `position` on, including any unused file end before
 * them. `write` must copy the bytes that it gets.
 */
export function writeLedgerEntries(
  entries: readonly LedgerEntry[],
  position: number,
  write: (bytes: Buffer) => void
): void {
  let end = position
  for (const { magic, size, index, term, pos, body } of entries) {
    if (pos > end) {
      const blank = Buffer.alloc(pos - end)
      putInt32(blank, 0, LEDGER_BLANK)
      putInt32(blank, 4, blank.length)
      write(blank)
    }
    putInt32(header, 0, magic)
    putInt32(header, 4, size)
    putInt64(header, 8, index)
    putInt64(header, 16, term)
    putInt64(header, 24, pos)
    putInt32(header, LEDGER_HEADER_BYTES - 4, body.length)
    write(header)
    write(body)
    end = pos + size
  }
}

const body = new ByteRange()

function isIntact(bytes: Buffer, at: number, size: number, position: number): boolean {
  if (!isStoredMessage(bytes, at, at + size) || getInt32(bytes, at) !== size) return false
  if (getPhysicalOffset(bytes, at) !== position) return false
  getBodyRange(bytes, at, body)
  return bodyCrcOf(bytes.subarray(body.start, body.end)) === getBodyCrc(bytes, at)
}
