/** The one place where the bytes of a file that a person has written become text. */

/** Decodes UTF-8, and removes its byte order mark. Invalid bytes become U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes)
}

/** Reads a file with `decodeText`. Rejects like `Disk.readFile`. */
export async function readText(
  disk: { readFile(path: string): Promise<Buffer> },
  path: string
): Promise<string> {
  return decodeText(await disk.readFile(path))
}

/** Returns a file's bytes after an edit that reads and adds only ASCII. Other bytes stay. */
export function editText(bytes: Buffer, edit: (text: string) => string): Buffer {
  return Buffer.from(edit(bytes.toString('latin1')), 'latin1')
}
