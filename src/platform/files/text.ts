/** The one place where the bytes of a file that a person has written become text. */
import { getBOMEncoding, legacyHookDecode } from '@exodus/bytes/encoding-lite.js'
import type { Disk } from '../disk.ts'

type FileSource = Pick<Disk, 'readFile'>

/**
 * Decodes bytes by the "decode" algorithm of the WHATWG Encoding Standard: as UTF-8, unless a byte
 * order mark says UTF-16. The mark is removed. Invalid bytes become U+FFFD, so that a parser can
 * tolerate them in comments and reject them elsewhere (`encodingProblem`).
 */
export function decodeText(bytes: Uint8Array): string {
  return legacyHookDecode(bytes)
}

/** Reads a file with `decodeText`. Rejects like `Disk.readFile`. */
export async function readText(disk: FileSource, path: string): Promise<string> {
  return decodeText(await disk.readFile(path))
}

/** Returns whether the bytes begin with a byte order mark of UTF-16. */
export function isUtf16(bytes: Uint8Array): boolean {
  return getBOMEncoding(bytes)?.startsWith('utf-16') ?? false
}

/**
 * Returns a file's bytes after an edit that reads and adds only ASCII. The file keeps its encoding
 * and its mark. Comments in an encoding that we cannot decode, such as GBK, keep their bytes.
 */
export function editText(bytes: Buffer, edit: (text: string) => string): Buffer {
  const encoding = getBOMEncoding(bytes)
  if (isUtf16(bytes)) {
    const edited = Buffer.from(`\uFEFF${edit(decodeText(bytes))}`, 'utf16le')
    return encoding === 'utf-16be' ? edited.swap16() : edited
  }
  // Latin-1 maps each byte to one character, and back.
  const mark = bytes.subarray(0, encoding === null ? 0 : Buffer.byteLength('\uFEFF'))
  return Buffer.concat([mark, Buffer.from(edit(bytes.toString('latin1', mark.length)), 'latin1')])
}

/**
 * Reads a PEM file. Rejects if it is not text, because Node.js would ignore such authorities and
 * then trust nobody.
 */
export async function readPem(disk: FileSource, path: string): Promise<string> {
  const text = await readText(disk, path)
  if (text.includes('\0')) throw new Error(`${path} is DER or UTF-16: save it as PEM in UTF-8`)
  return text
}
