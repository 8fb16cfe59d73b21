/** The ways in which people and their editors save and type a file. */

/** "注释" in GBK, which is not valid UTF-8. */
export const GBK = Buffer.from([0xd7, 0xa2, 0xca, 0xcd])

const crlf = (text: string): string => text.replaceAll('\n', '\r\n')

/** Encodings that must give the result of the clean file. */
export const SAVED = {
  'UTF-8': text => Buffer.from(text),
  CRLF: text => Buffer.from(crlf(text)),
  'no final line end': text => Buffer.from(text.trimEnd()),
  'UTF-8 with a mark': text => Buffer.from(`\uFEFF${crlf(text)}`),
  'UTF-16LE with a mark': text => Buffer.from(`\uFEFF${crlf(text)}`, 'utf16le'),
  'UTF-16BE with a mark': text => Buffer.from(`\uFEFF${text}`, 'utf16le').swap16()
} satisfies Record<string, (text: string) => Buffer>

/** Encodings that must be rejected with an error that names UTF-16. */
export const UNREADABLE = {
  'UTF-16LE without a mark': text => Buffer.from(text, 'utf16le'),
  'UTF-16BE without a mark': text => Buffer.from(text, 'utf16le').swap16(),
  "appended by PowerShell's >>": text =>
    Buffer.concat([Buffer.from('# settings\n'), Buffer.from(text, 'utf16le')])
} satisfies Record<string, (text: string) => Buffer>

/** Returns the text as UTF-8, with two characters in GBK for each `§`. */
export function withGbk(text: string): Buffer {
  const parts = text.split('§').map(part => Buffer.from(part))
  return Buffer.concat(parts.flatMap((part, at) => (at === 0 ? [part] : [GBK, part])))
}
