/** Definitions that the parts of a snapshot's copy share (copy.ts, movedCopy.ts). */
import { crc32 } from 'node:zlib'
import type { DiskFile } from '../../../platform/index.ts'

/** Subdirectory of the log directory that holds the copy until it is installed. */
export const COPY_NAME = 'copy'
/** Bytes per read when a file is verified. */
export const READ_BYTES = 1024 * 1024

/** The next missing chunk: its file, its first byte, and its maximum length. */
export interface MissingPart {
  readonly file: string
  readonly offset: number
  readonly bytes: number
}

/** The received bytes are not what was offered; they are fetched again. */
export class CopyDamagedError extends Error {
  override readonly name = 'CopyDamagedError'
}

/** Resolves to the CRC-32 of the first `bytes` of a file, or of all if it is shorter. */
export async function fileCrc(file: DiskFile, bytes: number): Promise<number> {
  const chunk = Buffer.allocUnsafe(Math.min(READ_BYTES, bytes))
  let crc = 0
  for (let at = 0; at < bytes; ) {
    const bytesRead = await file.read(chunk, 0, Math.min(chunk.length, bytes - at), at)
    if (bytesRead === 0) break
    crc = crc32(chunk.subarray(0, bytesRead), crc)
    at += bytesRead
  }
  return crc
}
