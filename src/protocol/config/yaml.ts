import type { Document, YAMLMap } from 'yaml'
import { nearMissProblem } from './nearMiss.ts'
import { encodingProblem, fileEncodingProblem, lineAt } from './writtenText.ts'

/** The beginning of a line whose key is followed by a full-width colon, or by no space. */
const KEY_WITH_WRONG_SEPARATOR = /^[ \t-]*\w+[ \t]*(：|:(?=[^ \t\r\n]))/gm

/** How often the anchors of a file may be used, so that nested ones cannot exhaust the memory. */
const ALIASES_MAX = 20_000

/** A file is not valid YAML. The message has line and column. */
export class YamlError extends Error {
  override readonly name = 'YamlError'
}

/** The content of a file, and a way to find its parts there. */
export interface LocatedYaml {
  readonly value: unknown
  /** Returns the line of the last key or item of the path that the file has; null for none. */
  lineOf(path: readonly PropertyKey[]): number | null
}

/**
 * Reads and writes YAML. In RocketMQ's files every scalar stays text, so that a secret key of
 * digits keeps its leading zeros.
 */
export interface Yaml {
  /**
   * Reads one of our own formats, which have numbers and booleans. Keys stay text.
   * @throws YamlError also for a repeated key, and for text in another encoding.
   */
  strict(text: string): LocatedYaml
  /** Formats a value for `strict`. Lists of scalars take one line. */
  write(value: unknown): string
  /** Returns maps, lists and texts; null for an empty file. @throws YamlError */
  read(text: string): unknown
  /** Returns a tree that keeps comments when it is changed. @throws YamlError */
  document(text: string): Document
  /**
   * Checks a file that a person has written for what `read` would silently get wrong: text in
   * another encoding, a near miss of one of `keys`, or a list that a second one would replace.
   * @throws YamlError
   */
  check(text: string, keys: readonly string[]): void
}

/** Loads the parser when a file needs it; it would add 50 ms to the start of every program. */
export async function loadYaml(): Promise<Yaml> {
  const library = await import('yaml')
  const { isScalar, isSeq, parseDocument, visit } = library
  const document = (text: string): Document => {
    // The parser ends no line at a lone CR, and would take such a file for one comment.
    const lines = text.replace(/\r(?!\n)/g, '\n')
    // As in RocketMQ, the last of duplicate keys wins, and `<<` copies the keys of an anchor.
    const parsed = parseDocument(lines, { schema: 'failsafe', uniqueKeys: false, merge: true })
    const [error] = parsed.errors
    if (error !== undefined) throw new YamlError(firstLine(error))
    return parsed
  }
  return {
    document,
    strict: text => readStrictly(library, text.replace(/\r(?!\n)/g, '\n')),
    write(value) {
      // Version 1.1 also quotes the words that other parsers take for booleans, such as `on`.
      const options = { aliasDuplicateObjects: false, compat: 'yaml-1.1' } as const
      const written = new library.Document(value, options)
      visit(written, {
        Seq(_key, list) {
          list.flow = list.items.every(isScalar)
        }
      })
      return written.toString({ lineWidth: 0, flowCollectionPadding: false })
    },
    check(text, keys) {
      const problem = fileEncodingProblem(text, true)
      if (problem !== null) throw new YamlError(problem)
      const reject = (index: number | undefined, reason: string | null): void => {
        if (reason !== null) throw new YamlError(`line ${lineAt(text, index ?? 0)}: ${reason}`)
      }
      // The parser would blame a later line, or the indentation.
      for (const { 0: line, index } of text.matchAll(KEY_WITH_WRONG_SEPARATOR))
        reject(index, separatorProblem(line, keys))
      visit(document(text), {
        Scalar: (_key, { source = '', range }) => reject(range?.[0], encodingProblem(source)),
        Map: (_key, { items }) => {
          const lists = new Set<string>()
          for (const { key, value } of items) {
            if (!isScalar(key)) continue
            const name = key.source ?? ''
            const at = key.range?.[0]
            if (!keys.includes(name)) reject(at, nearMissProblem(name, keys))
            else if (lists.has(name)) reject(at, `${name} is there twice: join the two lists`)
            else if (isSeq(value) && value.items.length > 0) lists.add(name)
          }
        }
      })
    },
    read(text) {
      const parsed = document(text)
      try {
        return parsed.toJS()
      } catch (error) {
        throw new YamlError(firstLine(error as Error), { cause: error })
      }
    }
  }
}

function readStrictly(library: typeof import('yaml'), text: string): LocatedYaml {
  const { isMap, isNode, isScalar, isSeq, LineCounter, parseDocument, visit } = library
  const problem = fileEncodingProblem(text, true)
  if (problem !== null) throw new YamlError(problem)
  const lineCounter = new LineCounter()
  const lineOfNode = (node: unknown): number =>
    lineCounter.linePos((isNode(node) && node.range?.[0]) || 0).line
  const reject = (node: unknown, reason: string | null): void => {
    if (reason !== null) throw new YamlError(`line ${lineOfNode(node)}: ${reason}`)
  }
  // The parser's own search for repeated keys takes quadratic time.
  const options = { lineCounter, merge: true, stringKeys: true, uniqueKeys: false }
  const parsed = parseDocument(text, options)
  const [error] = [...parsed.errors, ...parsed.warnings]
  if (error !== undefined) throw new YamlError(syntaxProblem(text, error))
  const pairs = new Map<YAMLMap, Map<string, YAMLMap['items'][number]>>()
  visit(parsed, {
    Scalar: (_key, node) => reject(node, encodingProblem(node.source ?? '')),
    Map(_key, map) {
      pairs.set(map, new Map())
      for (const pair of map.items) {
        const name = isScalar(pair.key) ? (pair.key.source ?? '') : ''
        if (name === '__proto__') reject(pair.key, `${name} is a reserved name`)
        if (pairs.get(map)!.has(name)) reject(pair.key, `${name} is there twice: keep one`)
        pairs.get(map)!.set(name, pair)
      }
    }
  })
  const lineOf = (path: readonly PropertyKey[]): number | null => {
    let [node, found]: unknown[] = [parsed.contents]
    for (const key of path) {
      const pair = isMap(node) ? pairs.get(node)?.get(String(key)) : undefined
      node = isSeq(node) ? node.items[Number(key)] : pair?.value
      found = pair?.key ?? node ?? found
    }
    return found === undefined ? null : lineOfNode(found)
  }
  try {
    return { value: parsed.toJS({ maxAliasCount: ALIASES_MAX }), lineOf }
  } catch (cause) {
    throw new YamlError(firstLine(cause as Error), { cause })
  }
}

/** Describes a syntax error. The parser blames a later line for a wrong separator. */
function syntaxProblem(text: string, error: Error & { code: string }): string {
  if (error.code === 'MULTIPLE_DOCS') return 'it has several documents: remove the lines with ---'
  if (/^(Alias|Plain value cannot start)/.test(error.message))
    return `${firstLine(error)}: put a name that begins with * or % in quotes`
  // A list may have items such as `Topic:Orders`.
  const wrong = [...text.matchAll(KEY_WITH_WRONG_SEPARATOR)].find(([line]) => !line.includes('-'))
  if (wrong === undefined) return firstLine(error)
  const problem = separatorProblem(wrong[0], [/\w+/.exec(wrong[0])![0]])
  return `${firstLine(error)}; line ${lineAt(text, wrong.index)}: ${problem}`
}

function separatorProblem(line: string, keys: readonly string[]): string | null {
  const key = /\w+/.exec(line)![0]
  if (!keys.includes(key)) return null
  return line.endsWith('：')
    ? `replace the full-width ： after ${key} with ": "`
    : `put a space (U+0020) after "${key}:"`
}

function firstLine(error: Error): string {
  return error.message.split('\n')[0]!.replace(/:$/, '')
}
