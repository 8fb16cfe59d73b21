import { getInt16, putInt32 } from '../bytes.ts'
import { ProtocolError } from '../errors.ts'
import { BINARY_HEADER_FIXED_BYTES, readBinaryHeader, writeBinaryHeader } from './binaryHeader.ts'
import { type RemotingCommand, SerializeType } from './command.ts'
import { FRAME_PREFIX_BYTES, type Frame } from './frame.ts'
import { readJsonHeader, writeJsonHeader } from './jsonHeader.ts'

/**
 * Decodes any frame. The body is a view of it. Throws ProtocolError LMQ_BAD_FRAME, after which the
 * connection must be closed.
 */
export function decodeCommand(frame: Frame): RemotingCommand {
  if (frame.headerAt === frame.bodyAt)
    throw new ProtocolError('LMQ_BAD_FRAME', 'the header is empty')
  const fields =
    frame.serializeType === SerializeType.JSON
      ? readJsonHeader(frame.header)
      : readBinaryHeader(frame.header)
  return {
    code: fields.code,
    language: fields.language,
    version: fields.version,
    opaque: fields.opaque,
    flag: fields.flag,
    remark: fields.remark,
    extFields: fields.extFields,
    body: frame.bodyBytes === 0 ? null : frame.body,
    serializeType: frame.serializeType
  }
}

/**
 * Encodes a frame: length and header in the first buffer, the body, if any, unchanged in the
 * second.
 */
export function encodeCommand(command: RemotingCommand): Buffer[] {
  const body = command.body
  const head = encodeHeader(command, body === null ? 0 : body.length)
  return body === null || body.length === 0 ? [head] : [head, body]
}

/**
 * Encodes length word, header length word and header of a frame whose body of `bodyBytes` is sent
 * separately.
 */
function encodeHeader(command: RemotingCommand, bodyBytes: number): Buffer {
  let head: Buffer
  if (command.serializeType === SerializeType.ROCKETMQ) {
    head = writeBinaryHeader(command, FRAME_PREFIX_BYTES)
  } else {
    const text = writeJsonHeader(command)
    head = Buffer.allocUnsafe(FRAME_PREFIX_BYTES + Buffer.byteLength(text))
    head.write(text, FRAME_PREFIX_BYTES)
  }
  const headerBytes = head.length - FRAME_PREFIX_BYTES
  if (headerBytes > 0xffffff) throw new RangeError(`header of ${headerBytes} bytes, limit 16777215`)
  putInt32(head, 0, head.length - 4 + bodyBytes)
  putInt32(head, 4, (command.serializeType << 24) | headerBytes)
  return head
}

const CODE_KEY = Buffer.from('{"code":')

/**
 * Returns a frame's code if its first bytes reveal it, otherwise -1. That always works for a binary
 * header, and for a JSON header that begins with `code`, as all known clients write it. It takes a
 * few nanoseconds and selects the hot path.
 */
export function peekCode(frame: Frame): number {
  const bytes = frame.bytes
  let at = frame.headerAt
  if (frame.serializeType === SerializeType.ROCKETMQ)
    return frame.bodyAt - at < BINARY_HEADER_FIXED_BYTES ? -1 : getInt16(bytes, at)
  if (frame.bodyAt - at < CODE_KEY.length + 2) return -1
  for (let i = 0; i < CODE_KEY.length; i++) if (bytes[at + i] !== CODE_KEY[i]) return -1
  at += CODE_KEY.length
  let code = 0
  let digits = 0
  for (; at < frame.bodyAt && digits < 9; at++, digits++) {
    const digit = bytes[at]! - 48
    if (digit < 0 || digit > 9) break
    code = code * 10 + digit
  }
  const after = bytes[at]
  return digits > 0 && (after === 0x2c || after === 0x7d) ? code : -1
}
