import { escapeKey, escapeValue } from 'properties-file/escape'
import { Properties } from 'properties-file/parser'

/** A file in the format of `java.util.Properties`. */
export interface PropertiesFile {
  /**
   * Entries in the order of the file; the last of equal keys wins. Values keep trailing white
   * space, as in Java.
   */
  entries: Map<string, string>
}

/**
 * Parses `key=value` text exactly as Java does, such as the body of a request. For a file that a
 * person has written, use `readSettings`.
 * @throws Error if `\u` is not followed by four hexadecimal digits, as in Java.
 */
export function parsePropertiesFile(text: string): PropertiesFile {
  const parsed = new Properties(text)
  return { entries: new Map(parsed.getProperties().map(({ key, value }) => [key, value])) }
}

/** Escapes a value, and also a leading quote, which `readSettings` would remove. */
export function escapePropertyValue(value: string): string {
  return escapeValue(value, true).replace(/^["']/, '\\$&')
}

/** Formats a file: one entry a line, escaped, everything beyond ASCII as \uXXXX. */
export function writePropertiesFile(entries: Iterable<readonly [string, string]>): string {
  let text = ''
  for (const [key, value] of entries)
    text += `${escapeKey(key, true)}=${escapePropertyValue(value)}\n`
  return text
}

/**
 * Changes the values of some keys in a file's text. Comments, order and separators stay; new keys
 * are appended. If several lines have the key, the last one, which wins, is changed.
 */
export function changePropertiesFile(
  text: string,
  changes: Iterable<readonly [string, string]>
): string {
  const newline = text.includes('\r\n') ? '\r\n' : '\n'
  const lines = text.split(/\r\n?|\n/)
  const last = new Map(new Properties(text).getProperties().map(entry => [entry.key, entry]))
  // From the end, so that earlier line numbers stay valid.
  const found: { start: number; end: number; line: string }[] = []
  let added = ''
  for (const [key, value] of changes) {
    const entry = last.get(key)
    const name = escapeKey(key, true)
    if (entry === undefined) {
      added += `${name}=${escapePropertyValue(value)}${newline}`
    } else if (entry.escapedValue !== escapePropertyValue(value)) {
      const start = entry.startingLineNumber - 1
      const separator =
        entry.separatorLeading + (entry.separatorChar ?? '') + entry.separatorTrailing
      const line = `${entry.leadingWhitespace}${name}${separator || '='}${escapePropertyValue(value)}`
      found.push({ start, end: entry.endingLineNumber, line })
    }
  }
  found.sort((a, b) => b.start - a.start)
  for (const { start, end, line } of found) lines.splice(start, end - start, line)
  if (added === '') return lines.join(newline)
  if (lines.at(-1) === '') lines.pop()
  // A trailing backslash would continue the line into the next one.
  if (/(^|[^\\])(\\\\)*\\$/.test(lines.at(-1) ?? '')) lines.push('')
  return lines.map(line => line + newline).join('') + added
}
