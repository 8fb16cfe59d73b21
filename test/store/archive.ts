import { mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { gunzipSync } from 'node:zlib'

const ZEROS = Buffer.alloc(65_536)

/** Regular files of a recorded .tgz by path. */
export function recordedFiles(archive: string): Map<string, Buffer> {
  const packed = readFileSync(archive)
  // The trailer has the size. A single chunk spares copying up to 100 MB.
  const bytes = gunzipSync(packed, { chunkSize: packed.readUInt32LE(packed.length - 4) + 1 })
  const files = new Map<string, Buffer>()
  for (let at = 0; at + 512 <= bytes.length; ) {
    const text = (from: number, length: number): string =>
      bytes.toString('latin1', at + from, at + from + length).replace(/\0.*$/s, '')
    const size = Number.parseInt(text(124, 12), 8) || 0
    if (text(156, 1) === '0') files.set(text(0, 100), bytes.subarray(at + 512, at + 512 + size))
    at += 512 + Math.ceil(size / 512) * 512
  }
  return files
}

/** Writes them below a directory. Zeros at the end of a file become a hole. */
export function unpack(archive: string, directory: string): void {
  for (const [path, bytes] of recordedFiles(archive)) {
    const target = join(directory, path)
    mkdirSync(dirname(target), { recursive: true })
    let end = bytes.length
    while (end >= ZEROS.length && ZEROS.compare(bytes, end - ZEROS.length, end) === 0)
      end -= ZEROS.length
    writeFileSync(target, bytes.subarray(0, end))
    if (end < bytes.length) truncateSync(target, bytes.length)
  }
}
