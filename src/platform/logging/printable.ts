/**
 * Makes text that others have chosen safe to show in a terminal. Characters become the escapes of a
 * JSON string, such as `\n` and `\u001b`, so the output of `JSON.stringify` keeps its meaning.
 * Backslashes stay as they are, so text may pass through these functions more than once.
 */

/** C0, DEL and C1, the controls that reorder text, and Unicode's line and paragraph separators. */
const CONTROL = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu
/** A carriage return alone is no layout: the text after it would overwrite its line. */
const LAYOUT_OR_CONTROL = new RegExp(`(\\r?\\n|\\t)|${CONTROL.source}`, 'gu')
const SHORT_ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

function escaped(character: string): string {
  return SHORT_ESCAPES[character] ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
}

/** Escapes all control characters. The result is a single line. */
export function printable(text: string): string {
  return text.replace(CONTROL, escaped)
}

/** Escapes all control characters except line breaks and tabs. */
export function printableLines(text: string): string {
  return text.replace(LAYOUT_OR_CONTROL, (found, layout?: string) => layout ?? escaped(found))
}

/**
 * Like `printableLines`, but indents the lines after the first, so that none of them can pass for a
 * row or a message of its own.
 */
export function printableBlock(text: string): string {
  return printableLines(text).replace(/\n(?=[^\r\n])/g, '\n    ')
}
