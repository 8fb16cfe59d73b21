/** Finds the faults of a file's text that its author cannot see in an editor. */

const UNDECODED = '\uFFFD'
const INVISIBLE = /\p{Default_Ignorable_Code_Point}/u
/** What a Chinese keyboard or a word processor types for a separator, a `#` or a quote. */
const LOOKALIKES = /[，；：＝＃．。、／＂＇“”‘’]/
/** The name of a directory may have such punctuation, but not around it or before a comment. */
const LOOKALIKES_IN_PATH = /^[＝：／＂＇“”‘’]|\s＃/

/** Returns the number of the line that has the character at `index`, from 1. */
export function lineAt(text: string, index: number): number {
  return text.slice(0, index).split(/\r\n?|\n/).length
}

/**
 * Returns a sentence if a decoded key or value had bytes of another encoding; null if it had none.
 * The sentence does not quote the text, which may be a secret.
 */
export function encodingProblem(text: string): string | null {
  if (text.includes('\0'))
    return 'its encoding is UTF-16 without a byte order mark, or UTF-32: save the file as UTF-8'
  if (text.includes(UNDECODED))
    return 'its encoding is not UTF-8, but perhaps GBK or ISO-8859-1: save the file as UTF-8'
  return null
}

/**
 * Like `encodingProblem` for a whole file, with the line of the first fault. If the format has
 * comments, pass `hasComments`: only NUL counts then, and the caller checks each key and value.
 */
export function fileEncodingProblem(text: string, hasComments = false): string | null {
  let index = text.indexOf('\0')
  if (index < 0 && !hasComments) index = text.indexOf(UNDECODED)
  return index < 0 ? null : `line ${lineAt(text, index)}: ${encodingProblem(text[index]!)}`
}

/**
 * Returns a sentence if a value has a character that looks like none, or like ASCII punctuation;
 * null if it has none. Such a value would name another host, topic or file than its author reads.
 */
export function characterProblem(value: string, isPath = false): string | null {
  const [invisible] = INVISIBLE.exec(value) ?? []
  if (invisible !== undefined) return `remove the invisible character ${visibleText(invisible)}`
  const [lookalike] = (isPath ? LOOKALIKES_IN_PATH : LOOKALIKES).exec(value) ?? []
  if (lookalike === undefined) return null
  return `replace the full-width or typographic ${lookalike.trim()} with its ASCII form`
}

/** Returns the text with `<U+200B>` in place of each character that a terminal would not show. */
export function visibleText(text: string): string {
  return text.replace(/[\p{Default_Ignorable_Code_Point}\p{Cc}]|[^\S ]/gu, character => {
    const code = character.codePointAt(0)!.toString(16).toUpperCase()
    return `<U+${code.padStart(4, '0')}>`
  })
}

/**
 * Like `characterProblem` for the syntax of a JSON file, with the line of the first fault. A parser
 * would blame the next token, or take typographic quotes for a part of a key.
 */
export function jsonSyntaxProblem(text: string): string | null {
  const tokens = /"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|\/\/.*|\/\*[\s\S]*?\*\/|(\P{ASCII})/gu
  for (const { 1: character, index } of text.matchAll(tokens)) {
    const problem = character === undefined ? null : characterProblem(character)
    if (problem !== null) return `line ${lineAt(text, index)}: ${problem}`
  }
  return null
}
