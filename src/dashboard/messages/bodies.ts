import { tryParseJson } from '../../protocol/index.ts'

/** Bytes of a body that are shown at most. */
const SHOWN_BYTES_MAX = 65_536
const PREVIEW_CHARACTERS = 120
/** Deeper levels of JSON are not indented further, because a hostile body could fill the memory. */
const INDENTED_LEVELS_MAX = 16
const ROW_BYTES = 16

export const BODY_FORMS = ['json', 'text', 'hex'] as const
export type BodyForm = (typeof BODY_FORMS)[number]

/**
 * Formats the first 64 KiB of a body. If no form is requested, or the body does not have that form,
 * the first one that fits is used.
 */
export function shownBody(body: Buffer, requested = ''): { form: BodyForm; text: string } {
  const part = body.subarray(0, SHOWN_BYTES_MAX)
  const text = part.toString('utf8')
  const json = requested === '' || requested === 'json' ? indented(text) : null
  if (json !== null) return { form: 'json', text: json }
  if (requested === 'text' || (requested !== 'hex' && isReadable(text)))
    return { form: 'text', text }
  return { form: 'hex', text: dumped(part) }
}

/** Returns whether `shownBody` leaves out the end of a body. */
export function isCut(body: Buffer): boolean {
  return body.length > SHOWN_BYTES_MAX
}

/** Returns the beginning of a body as it is if it is UTF-8, else as hexadecimal bytes. */
export function preview(body: Buffer, charactersMax = PREVIEW_CHARACTERS): string {
  const part = body.subarray(0, 4 * charactersMax)
  const text = part.toString('utf8')
  return (isReadable(text) ? text : spaced(part)).slice(0, charactersMax)
}

function isReadable(text: string): boolean {
  // Truncation may have left a partial character at the end.
  return !/[^\P{Cc}\t\n\r]|\ufffd/u.test(text.slice(0, -1))
}

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[,:{}[\]]|[^\s,:{}[\]"]+/g

/**
 * Indents a JSON object or array, or returns null for anything else. Values stay as written,
 * because parsing would make numbers lose digits.
 */
function indented(json: string): string | null {
  if (!/^\s*[[{]/.test(json) || tryParseJson(json) === undefined) return null
  let shown = ''
  let level = 0
  let before = ''
  for (const [token] of json.matchAll(TOKEN)) {
    const isFirst = before === '{' || before === '['
    const isEnd = token === '}' || token === ']'
    if (isEnd) level -= 1
    if (isEnd ? !isFirst : isFirst || before === ',')
      shown += `\n${'  '.repeat(Math.min(level, INDENTED_LEVELS_MAX))}`
    shown += token === ':' ? ': ' : token
    if (token === '{' || token === '[') level += 1
    before = token
  }
  return shown
}

function spaced(bytes: Buffer): string {
  return bytes.toString('hex').match(/../g)?.join(' ') ?? ''
}

/** Returns rows of 16 bytes: position, bytes, and characters as far as they are ASCII. */
function dumped(bytes: Buffer): string {
  const rows: string[] = []
  for (let at = 0; at < bytes.length; at += ROW_BYTES) {
    const row = bytes.subarray(at, at + ROW_BYTES)
    const characters = row.toString('latin1').replace(/[^ -~]/g, '.')
    const position = at.toString(16).padStart(6, '0')
    rows.push(`${position}  ${spaced(row).padEnd(3 * ROW_BYTES)} ${characters}`)
  }
  return rows.join('\n')
}
