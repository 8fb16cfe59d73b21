import * as zlib from 'node:zlib'
import { MessageSysFlag } from '../../protocol/index.ts'
import { badArgument } from '../errors.ts'

/** Available from Node.js 22.15. */
const zstd = zlib as unknown as {
  zstdCompressSync?: (data: Uint8Array, options: object) => Buffer
}
const ZSTD_LEVEL_PARAMETER = 100

/** Compresses bodies before they are sent. */
export interface Compressor {
  readonly sysFlag: number
  pack(body: Buffer): Buffer
}

/**
 * Returns a compressor. `level` is 0 to 9 for zlib, 1 to 22 for zstd. Throws BAD_ARGUMENT for other
 * levels, and for zstd if Node.js lacks it.
 */
export function compressorOf(kind: 'zlib' | 'zstd', level: number): Compressor {
  const [min, max] = kind === 'zlib' ? [0, 9] : [1, 22]
  if (!Number.isInteger(level) || level < min || level > max) {
    throw badArgument(`compressLevel of ${kind} must be ${min} to ${max}, not ${level}`)
  }
  if (kind === 'zlib') {
    return {
      sysFlag: MessageSysFlag.compressed | MessageSysFlag.compressionZlib,
      pack: body => zlib.deflateSync(body, { level })
    }
  }
  const pack = zstd.zstdCompressSync
  if (pack === undefined) throw badArgument('zstd needs Node.js 22.15 or later')
  return {
    sysFlag: MessageSysFlag.compressed | MessageSysFlag.compressionZstd,
    pack: body => pack(body, { params: { [ZSTD_LEVEL_PARAMETER]: level } })
  }
}
