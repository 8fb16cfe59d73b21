import * as zlib from 'node:zlib'
import { MessageSysFlag } from '../../protocol/index.ts'
import { badArgument } from '../errors.ts'
import { decodeLz4Frame } from './lz4.ts'

/** Largest uncompressed body: a few bytes can expand to gigabytes. */
const BODY_BYTES_MAX = 64 * 1_048_576
/** Compression of message bodies. Clients before 5.0 support zlib only. */
export type Compression = 'ZLIB' | 'LZ4' | 'ZSTD'

/** Compression by the bits of the flag; 0 is written by clients before 5.0. */
const KINDS: readonly Compression[] = ['ZLIB', 'LZ4', 'ZSTD', 'ZLIB']

/** Available from Node.js 22.15. */
const zstd = zlib as unknown as {
  zstdCompressSync?: (data: Uint8Array, options: object) => Buffer
  zstdDecompressSync?: (data: Uint8Array, options: { maxOutputLength: number }) => Buffer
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

/** Returns the compression of a stored body; null for none. */
export function compressionOf(sysFlag: number): Compression | null {
  if ((sysFlag & MessageSysFlag.compressed) === 0) return null
  return KINDS[(sysFlag & MessageSysFlag.compressionMask) >> 8] ?? 'ZLIB'
}

/**
 * Decompresses a body. If that fails, `undecoded` names the compression and the body stays as it
 * was.
 */
export function unpackBody(
  body: Buffer,
  sysFlag: number
): { body: Buffer; undecoded: Compression | null } {
  const kind = compressionOf(sysFlag)
  if (kind === null) return { body, undecoded: null }
  try {
    return { body: unpack(kind, body), undecoded: null }
  } catch {
    // Let the consumer handle a corrupt body, because discarding the message would be worse.
    return { body, undecoded: kind }
  }
}

function unpack(kind: Compression, body: Buffer): Buffer {
  if (kind === 'LZ4') return decodeLz4Frame(body, BODY_BYTES_MAX)
  const limit = { maxOutputLength: BODY_BYTES_MAX }
  if (kind === 'ZLIB') return zlib.inflateSync(body, limit)
  if (zstd.zstdDecompressSync === undefined) throw new Error('this Node.js has no zstd')
  return zstd.zstdDecompressSync(body, limit)
}
