/**
 * Reads the properties file of any server as its author meant it. Java's syntax has no trailing
 * comments and no quotes, and drops a backslash silently, but people write all three.
 */
import { Properties, type PropertyNode } from 'properties-file/parser'
import { unescapeContent } from 'properties-file/unescape'
import { type KeySpec, type Keys, protectingNames, specIn } from './configKeys.ts'
import { ConfigError } from './configParser.ts'
import { nearMissProblem } from './nearMiss.ts'
import {
  characterProblem,
  encodingProblem,
  fileEncodingProblem,
  visibleText
} from './writtenText.ts'

type SpecOfName = (name: string) => KeySpec | undefined

export interface SettingsFile {
  /** Values of the valid lines, in the order of the file. The last of equal keys wins. */
  readonly entries: Map<string, string>
  /** The same values with their escapes. */
  readonly escaped: ReadonlyMap<string, string>
  /** A sentence for each invalid line, which begins with its number. */
  readonly problems: readonly string[]
}

/** A value without its comment and quotes, and still with its escapes. */
interface WrittenValue {
  readonly text: string
  readonly isQuoted: boolean
  /** From the `#` on; '' if there is none. */
  readonly comment: string
}

const QUOTED = /^(["'])((?:\\.|(?!\1)[^\\])*)\1\s*(#.*)?$/s
const COMMENT_START = /(?<=^|(?<!\\)\s)#/
/** JSON may have ` #` inside a password, so its comment begins only after the last brace. */
const COMMENT_START_AFTER_JSON = /(?<=\}\s+)#[^}]*$/
/** In a list of MQTT's topic filters, a `#` that begins an item is the wildcard. */
const COMMENT_START_AFTER_FILTER = /(?<=[^\s,]\s+)#/
/** Escapes that `Properties.store` writes in a path, and those of quotes. */
const PATH_ESCAPE = /\\([\\:=#! "']|u[\da-fA-F]{4})/g
const BROKEN_ESCAPE = /^(?![ \t]*[#!])(?:[^\\]|\\[^u]|\\u[\da-fA-F]{4})*\\u(?![\da-fA-F]{4})/
const BACKSLASH_ADVICE =
  'a backslash begins an escape: write / between directories, or \\\\ for a backslash'

/**
 * Returns the entries of a decoded file. `specOf` serves a file whose keys are not all in `keys`.
 * The values are still text: `parseEntries` checks their types.
 * @throws ConfigError with all invalid lines.
 */
export function readSettings(text: string, keys: Keys, specOf?: SpecOfName): Map<string, string> {
  const { entries, problems } = scanSettings(text, keys, specOf)
  if (problems.length > 0) throw new ConfigError(problems)
  return entries
}

/**
 * Like `readSettings`, but returns the valid lines beside the problems of the others.
 * @throws ConfigError if no line can be trusted.
 */
export function scanSettings(
  text: string,
  keys: Keys,
  specOf: SpecOfName = name => specIn(keys, name)
): SettingsFile {
  const protecting = protectingNames(keys)
  const entries = new Map<string, string>()
  const escaped = new Map<string, string>()
  const problems: string[] = []
  for (const line of linesOf(text)) {
    const spec = specOf(line.key)
    const value = writtenValue(line.escapedValue, spec)
    const problem =
      encodingProblem(line.key + value.text) ??
      continuationProblem(line, specOf) ??
      (spec === undefined
        ? (appendedProblem(line) ??
          misplacedTlsProblem(line.key, value.text, keys) ??
          nearMissProblem(line.rawLines[0]!, protecting))
        : valueProblem(line, value, spec))
    if (problem !== null) {
      problems.push(`line ${line.startingLineNumber}: ${problem}`)
      continue
    }
    entries.set(line.key, unescapeContent(value.text).trim())
    escaped.set(line.key, value.text.trim())
  }
  return { entries, escaped, problems }
}

function linesOf(text: string): PropertyNode[] {
  const problem = fileEncodingProblem(text, true)
  if (problem !== null) throw new ConfigError([problem])
  try {
    return new Properties(text).getProperties()
  } catch (error) {
    // The library's error has no line.
    const index = text.split(/\r\n?|\n/).findIndex(line => BROKEN_ESCAPE.test(line))
    throw new ConfigError([`line ${index + 1}: ${BACKSLASH_ADVICE}`], { cause: error })
  }
}

function writtenValue(escaped: string, spec: KeySpec | undefined): WrittenValue {
  const all = escaped.trimStart()
  const quoted = QUOTED.exec(all)
  if (quoted !== null) return { text: quoted[2]!, isQuoted: true, comment: quoted[3] ?? '' }
  const at = all.search(commentStart(all, spec))
  if (at < 0) return { text: all, isQuoted: false, comment: '' }
  return { text: all.slice(0, at), isQuoted: false, comment: all.slice(at) }
}

function commentStart(value: string, spec: KeySpec | undefined): RegExp {
  if (spec?.holds === 'topicFilters') return COMMENT_START_AFTER_FILTER
  return value.startsWith('{') ? COMMENT_START_AFTER_JSON : COMMENT_START
}

/**
 * Finds a setting that has become part of the line above, because that one ends with a backslash:
 * after `D:\store\`, or as the second byte of a GBK character in a trailing comment.
 */
function continuationProblem({ rawLines }: PropertyNode, specOf: SpecOfName): string | null {
  for (const line of rawLines.slice(1)) {
    const name = /^\s*([\w.]+)\s*=/.exec(line)?.[1]
    if (name !== undefined && specOf(name) !== undefined)
      return 'it ends with a backslash, which makes the next line a part of it: remove that'
  }
  return null
}

/** Finds a demand for TLS in the file of a server, which would ignore it and serve plaintext. */
function misplacedTlsProblem(key: string, text: string, keys: Keys): string | null {
  const isDemand = /^tls\.(server\.mode=enforcing|enable=true)$/i.test(`${key}=${text.trim()}`)
  if (!isDemand || !Object.hasOwn(keys, 'bindAddress')) return null
  return `${key} has no effect in this file: move it to conf/tls.conf`
}

/** `echo key=value >> file` adds single bytes to UTF-16, and each pair reads as one character. */
function appendedProblem({ rawLines }: PropertyNode): string | null {
  const bytes = Buffer.from(rawLines[0]!, 'utf16le').toString('latin1')
  if (!/^\s*[\w.]{6,} ?=[ -~]*[\r\n]/.test(bytes)) return null
  return 'its encoding is UTF-8, but that of the file UTF-16: save the file as UTF-8, and write the line again'
}

function valueProblem(line: PropertyNode, value: WrittenValue, spec: KeySpec): string | null {
  if (spec.effect === 'none') return null
  // Where keys are free names, one with a full-width separator includes its secret value.
  const keyProblem = characterProblem(line.key)
  if (keyProblem !== null) return keyProblem
  const problem =
    separatorProblem(line) ??
    (spec.holds === 'secret' ? secretProblem(value) : plainProblem(value, spec)) ??
    (spec.isAscii && /\P{ASCII}/u.test(value.text.trim())
      ? 'use only ASCII characters, or \\uXXXX escapes: RocketMQ and LedgerMQ 0.6 read others as ISO-8859-1, and would get another value'
      : null)
  return problem === null ? null : `${visibleText(line.key)}: ${problem}`
}

/** In `key ＝ value`, the space separates, and the value begins with the full-width sign. */
function separatorProblem({ separatorChar, escapedValue }: PropertyNode): string | null {
  const [sign] = /^[＝：]/.exec(escapedValue) ?? []
  return separatorChar === undefined && sign !== undefined ? characterProblem(sign) : null
}

/** A secret may have any character, so we do not guess whether a quote or a `#` belongs to it. */
function secretProblem({ text, isQuoted, comment }: WrittenValue): string | null {
  if (isQuoted && text !== '')
    return 'remove the quotes, or put a backslash before the first one if they are part of the secret'
  if (/^#\S/.test(comment))
    return 'write \\# if the # is part of the secret, or put a space after it if it begins a comment'
  return null
}

function plainProblem({ text, isQuoted }: WrittenValue, spec: KeySpec): string | null {
  if (!isQuoted && /^["']/.test(text)) return 'put the whole value in quotes, or remove the quote'
  const isPath = spec.holds === 'path'
  if (isPath && text.replace(PATH_ESCAPE, '').includes('\\')) return BACKSLASH_ADVICE
  return characterProblem(text.trim(), isPath)
}
