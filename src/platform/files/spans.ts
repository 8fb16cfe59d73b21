/** Reads of many ranges of a file in one call, each verified by a checksum. */
import { crc32 } from './checksum.ts'

/** Limit of a span's length, and of the sum of all parts of a `SpanRead`, bytes. */
export const SPAN_BYTES_MAX = 1024 * 1024
/** Maximum number of parts in all spans of a `SpanRead`. */
export const SPAN_PARTS_MAX = 256

/** Consecutive bytes of a file that are read and verified together. */
export interface Span {
  readonly position: number
  length: number
  /** The CRC-32 of the bytes, continued from `seed`, must be `crc`. */
  readonly seed: number
  crc: number
  /** The bytes to return, as pairs of an offset in the span and a length. At least one. */
  readonly parts: number[]
}

export interface SpanRead {
  readonly spans: readonly Span[]
  /** Sum of the lengths of all parts. */
  readonly bytes: number
  /** Whether to give up instead of waiting for the disk. */
  readonly isCacheOnly: boolean
  /** Returns memory of exactly `bytes` for the result. Called only on success. */
  allocate(bytes: number): Buffer
}

/**
 * All parts, concatenated; `uncached` if a read with `isCacheOnly` gave up; or the first span that
 * is unreadable or has another checksum.
 */
export type SpanResult = Buffer | 'uncached' | Span

interface SpanFile {
  read(target: Buffer, offset: number, length: number, position: number): Promise<number>
  readSpans?(read: SpanRead): Promise<SpanResult | null>
}

/** Reads spans in the file's read threads or, if it has none, one after the other. */
export async function readSpans(file: SpanFile, read: SpanRead): Promise<SpanResult> {
  const result = await file.readSpans?.(read)
  if (result) return result
  if (read.isCacheOnly) return 'uncached'
  const parts = Buffer.allocUnsafe(read.bytes)
  let filled = 0
  for (const span of read.spans) {
    const bytes = Buffer.allocUnsafe(span.length)
    const length = await file.read(bytes, 0, span.length, span.position).catch(() => 0)
    if (length < span.length || crc32(bytes, span.seed) !== span.crc) return span
    for (let i = 0; i < span.parts.length; i += 2)
      filled += bytes.copy(parts, filled, span.parts[i], span.parts[i]! + span.parts[i + 1]!)
  }
  const target = read.allocate(filled)
  parts.copy(target)
  return target
}
