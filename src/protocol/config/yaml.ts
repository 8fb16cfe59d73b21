import type { Document } from 'yaml'
import { nearMissProblem } from './nearMiss.ts'
import { encodingProblem, fileEncodingProblem, lineAt } from './writtenText.ts'

/** The beginning of a line whose key is followed by a full-width colon, or by no space. */
const KEY_WITH_WRONG_SEPARATOR = /^[ \t-]*\w+[ \t]*(：|:(?=[^ \t\r\n]))/gm

/** A file is not valid YAML. The message has line and column. */
export class YamlError extends Error {
  override readonly name = 'YamlError'
}

/** Reads YAML. Every scalar stays text, so that a secret key of digits keeps its leading zeros. */
export interface Yaml {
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
  const { isScalar, isSeq, parseDocument, visit } = await import('yaml')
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
