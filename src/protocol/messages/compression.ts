import { deflateSync, inflateSync } from 'node:zlib'
import { ProtocolError } from '../errors.ts'
import { MessageSysFlag } from './sysFlags.ts'

/** Size from which clients compress bodies (`DefaultMQProducer.compressMsgBodyOverHowmuch`). */
export const COMPRESS_BODY_OVER_BYTES = 4096
const ZLIB_LEVEL = 5

/** Compresses a body with zlib. Its message must have `COMPRESSED_SYS_FLAG` set. */
export function compressBody(body: Uint8Array): Buffer {
  return deflateSync(body, { level: ZLIB_LEVEL })
}

export const COMPRESSED_SYS_FLAG = MessageSysFlag.compressed | MessageSysFlag.compressionZlib

/** Unpacks a zlib stream of at most `maxBytes` plain bytes. */
export function inflateLimited(packed: Uint8Array, maxBytes: number): Buffer {
  try {
    return inflateSync(packed, { maxOutputLength: maxBytes })
  } catch (error) {
    throw new ProtocolError(
      'LMQ_BAD_BODY',
      `the zlib stream is corrupt or expands to over ${maxBytes} bytes`,
      { cause: error }
    )
  }
}
