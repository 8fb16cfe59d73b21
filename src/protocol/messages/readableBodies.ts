/** Converts stored messages for a reader that lacks the codec of their bodies. */
import { putInt32 } from '../bytes.ts'
import { bodyCrcOf } from '../storedMessage.ts'
import { BODY_CRC_AT, getBodyRange, getSysFlag, SYS_FLAG_AT } from '../storedMessageBytes.ts'
import { codecOf, unpackBody } from './compression.ts'
import { ByteRange } from './properties.ts'
import { MessageSysFlag } from './sysFlags.ts'

const range = new ByteRange()

/** Returns the `Codec` bits that the messages need and `codecs` lacks. Chunks have whole ones. */
export function lackedCodecs(chunks: readonly Buffer[], codecs: number): number {
  let needed = 0
  for (const chunk of chunks)
    for (let at = 0; at < chunk.length; ) {
      // This runs for each message that is read, so a plain one costs no call.
      if ((chunk[at + SYS_FLAG_AT + 3]! & MessageSysFlag.compressed) !== 0) {
        getBodyRange(chunk, at, range)
        needed |= codecOf(chunk.subarray(range.start, range.end), getSysFlag(chunk, at))
      }
      at += (chunk[at]! << 24) | (chunk[at + 1]! << 16) | (chunk[at + 2]! << 8) | chunk[at + 3]!
    }
  return needed & ~codecs
}

/**
 * Returns a copy of a message without the flags for compression. Its body is decompressed, unless
 * it is damaged or would exceed `bytesMax`.
 */
export function plainMessage(message: Buffer, bytesMax: number): [Buffer, isUnpacked: boolean] {
  const sysFlag = getSysFlag(message, 0)
  getBodyRange(message, 0, range)
  const { start, end } = range
  const { body, undecoded } = unpackBody(message.subarray(start, end), sysFlag, bytesMax)
  const plain = Buffer.concat([message.subarray(0, start), body, message.subarray(end)])
  const compression = MessageSysFlag.compressed | MessageSysFlag.compressionMask
  putInt32(plain, 0, plain.length)
  putInt32(plain, BODY_CRC_AT, bodyCrcOf(body))
  putInt32(plain, SYS_FLAG_AT, sysFlag & ~compression)
  putInt32(plain, start - 4, body.length)
  return [plain, undecoded === null]
}
