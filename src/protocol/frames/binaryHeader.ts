import { ByteBlocks, UTF8_BYTES_PER_UNIT } from '../byteBlocks.ts'
import { getInt16, getInt32, putInt16, putInt32 } from '../bytes.ts'
import { ProtocolError } from '../errors.ts'
import { names } from '../hot/names.ts'
import { HEADER_FIELDS_MAX, type RemotingCommand } from './command.ts'

/**
 * The ROCKETMQ binary header(`RocketMQSerializable`), big-endian:
 *    0  i16  code           only the low 16 bits of the code
 *    2  u8   language
 *    3  i16  version
 *    5  i32  opaque
 *    9  i32  flag
 *   13  i32  remarkLength   0: no remark
 *   17       remark, UTF-8
 *       i32  extFieldsLength, bytes of all entries, 0: none
 *            entries: i16 key length, key, i32 value length, value; an empty value counts as absent
 */
export const BINARY_HEADER_FIXED_BYTES = 21

export function readBinaryHeader(header: Buffer): Omit<RemotingCommand, 'body' | 'serializeType'> {
  if (header.length < BINARY_HEADER_FIXED_BYTES)
    throw bad(`binary header of ${header.length} bytes`)
  const remarkBytes = getInt32(header, 13)
  const mapLengthAt = 17 + remarkBytes
  if (remarkBytes < 0 || mapLengthAt + 4 > header.length)
    throw bad(`remark of ${remarkBytes} bytes`)
  const mapBytes = getInt32(header, mapLengthAt)
  const mapAt = mapLengthAt + 4
  if (mapBytes < 0 || mapAt + mapBytes > header.length) throw bad(`extFields of ${mapBytes} bytes`)
  return {
    code: getInt16(header, 0),
    language: header[2]!,
    version: getInt16(header, 3),
    opaque: getInt32(header, 5),
    flag: getInt32(header, 9),
    remark: remarkBytes === 0 ? null : header.toString('utf8', 17, mapLengthAt),
    extFields: mapBytes === 0 ? null : readEntries(header, mapAt, mapAt + mapBytes)
  }
}

function readEntries(header: Buffer, from: number, end: number): Record<string, string> {
  const fields: Record<string, string> = {}
  let at = from
  for (let count = 1; at < end; count++) {
    if (count > HEADER_FIELDS_MAX) throw bad(`more than ${HEADER_FIELDS_MAX} fields`)
    const valueLengthAt = at + 2 + (at + 2 <= end ? getInt16(header, at) : 0)
    if (valueLengthAt < at + 2 || valueLengthAt + 4 > end)
      throw bad('a key of extFields runs past its end')
    const valueBytes = getInt32(header, valueLengthAt)
    const valueAt = valueLengthAt + 4
    if (valueBytes < 0 || valueAt + valueBytes > end)
      throw bad('a value of extFields runs past its end')
    const key = names.text(header, at + 2, valueLengthAt - at - 2)
    // A later entry wins, and an empty one removes an earlier one, as in RocketMQ.
    if (valueBytes > 0) fields[key] = textAt(header, valueAt, valueBytes)
    else delete fields[key]
    at = valueAt + valueBytes
  }
  return fields
}

/** Most fields have a few ASCII characters, for which a loop costs less than a native call. */
const SHORT_READ_BYTES_MAX = 8
const SHORT_WRITE_CHARACTERS_MAX = 24

function textAt(bytes: Buffer, at: number, length: number): string {
  if (length > SHORT_READ_BYTES_MAX) return bytes.toString(undefined, at, at + length)
  let text = ''
  for (let i = at; i < at + length; i++) {
    if (bytes[i]! > 0x7f) return bytes.toString(undefined, at, at + length)
    text += String.fromCharCode(bytes[i]!)
  }
  return text
}

const blocks = new ByteBlocks()

/** Writes the header, leaving `prefixBytes` free in front of it for the frame's prefix. */
export function writeBinaryHeader(command: RemotingCommand, prefixBytes: number): Buffer {
  const { extFields: fields, remark } = command
  let units = remark?.length ?? 0
  for (const key in fields) units += 2 + key.length + fields[key]!.length
  blocks.reserve(prefixBytes + BINARY_HEADER_FIXED_BYTES + units * UTF8_BYTES_PER_UNIT)
  const target = blocks.bytes
  let at = blocks.at + prefixBytes
  putInt16(target, at, command.code)
  target[at + 2] = command.language
  putInt16(target, at + 3, command.version)
  putInt32(target, at + 5, command.opaque)
  putInt32(target, at + 9, command.flag)
  const remarkBytes = remark === null ? 0 : putText(target, at + 17, remark)
  putInt32(target, at + 13, remarkBytes)
  at += BINARY_HEADER_FIXED_BYTES + remarkBytes
  const mapAt = at
  for (const key in fields) {
    const keyBytes = putText(target, at + 2, key)
    if (keyBytes > 32_767) throw new RangeError(`header key of ${keyBytes} bytes, limit 32767`)
    putInt16(target, at, keyBytes)
    at += 2 + keyBytes
    const valueBytes = putText(target, at + 4, fields[key]!)
    putInt32(target, at, valueBytes)
    at += 4 + valueBytes
  }
  putInt32(target, mapAt - 4, at - mapAt)
  return blocks.take(at)
}

/** Returns the number of bytes written. */
function putText(target: Buffer, at: number, text: string): number {
  const { length } = text
  if (length > SHORT_WRITE_CHARACTERS_MAX) return target.write(text, at)
  for (let i = 0; i < length; i++) {
    const unit = text.charCodeAt(i)
    if (unit > 0x7f) return target.write(text, at)
    target[at + i] = unit
  }
  return length
}

function bad(what: string): ProtocolError {
  return new ProtocolError('LMQ_BAD_FRAME', `malformed binary header: ${what}`)
}
