/** Generates small changes of a compiled module. The compiler prints one statement on each line. */
import { codeOf, hashOf } from './compiled.ts'

export interface Mutation {
  /** Depends on the changed line only, so it survives edits elsewhere. */
  readonly id: string
  readonly offset: number
  /** The text at `offset`, and its replacement. */
  readonly from: string
  readonly to: string
}

const REPLACEMENTS: Readonly<Record<string, string>> = {
  ' < ': ' <= ',
  ' <= ': ' < ',
  ' > ': ' >= ',
  ' >= ': ' > ',
  ' && ': ' || ',
  ' || ': ' && ',
  ' + 1': '',
  ' - 1': '',
  'Math.min': 'Math.max',
  'Math.max': 'Math.min'
}
const OPERATOR = / (?:[<>]=?|&&|\|\|) | [+-] 1\b(?!\.)|Math\.m(?:in|ax)/g
/** A call or an assignment that fills its line. */
const STATEMENT =
  /(?<=(?:[;{})]|else)\s*\n +)(?:await |void )?(?:[\w#?]+\.[\w#?.]+ [+-]?= |(?!super\b)[\w#?.]+\().*;$/gm
const CONDITION = /\bif \(/g

/** Returns the offset after the bracket that closes the one at `open`. */
function endOfBrackets(code: string, open: number): number {
  let depth = 0
  for (let at = open; ; at++) {
    if (code[at] === '(') depth += 1
    if (code[at] === ')' && --depth === 0) return at + 1
  }
}

const isBalanced = (code: string): boolean =>
  code.split(/[([{]/).length === code.split(/[)\]}]/).length

/**
 * Returns all mutations of a module: moved boundaries, swapped operators, negated conditions, and
 * removed calls and assignments. Leaves out top-level statements, which belong to no test case.
 */
export function mutationsOf(source: string, text: string): Mutation[] {
  const code = codeOf(text)
  const mutations: Mutation[] = []
  const seen = new Map<string, number>()
  const add = (offset: number, length: number, change: (from: string) => string): void => {
    const start = text.lastIndexOf('\n', offset) + 1
    if (text[start] !== ' ') return
    const from = text.slice(offset, offset + length)
    const to = change(from)
    const key = hashOf(source, text.slice(start, text.indexOf('\n', offset)).trim(), from, to)
    seen.set(key, (seen.get(key) ?? 0) + 1)
    mutations.push({ id: hashOf(key, String(seen.get(key))), offset, from, to })
  }
  for (const { 0: match, index } of code.matchAll(OPERATOR))
    add(index, match.length, from => REPLACEMENTS[from]!)
  for (const { 0: match, index } of code.matchAll(STATEMENT))
    if (isBalanced(match)) add(index, match.length, () => ';')
  for (const { index } of code.matchAll(CONDITION))
    add(index, endOfBrackets(code, index + 3) - index, from => `if (!${from.slice(3)})`)
  return mutations
}

export function mutated(text: string, { offset, from, to }: Mutation): string {
  return text.slice(0, offset) + to + text.slice(offset + from.length)
}
