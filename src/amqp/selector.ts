/** JMS message selectors (Jakarta Messaging 3.1, 3.8), a subset of SQL92. */
import { compileLike } from './like.ts'

/** Value of a header or property; null for a missing one. */
export type Value = string | number | boolean | null
/** Returns the value of a header, such as `JMSPriority`, or of a property. */
export type Lookup = (name: string) => Value

type Expression = (lookup: Lookup) => Value

export class SelectorError extends Error {}

const TOKEN =
  /\s*(?:('(?:[^']|'')*')|(0[xX][\da-fA-F]+|(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?)[LlFfDd]?|([\p{L}_$][\p{L}\p{N}_$.]*)|(<>|<=|>=|[=<>()+\-*/,]))/uy
const LENGTH_MAX = 8_192
/** Limits recursion. */
const DEPTH_MAX = 200

/** Returns a predicate for whether a message matches. Throws SelectorError. */
export function parseSelector(text: string): (lookup: Lookup) => boolean {
  if (text.trim() === '') return () => true
  const expression = new Parser(text).parse()
  return lookup => expression(lookup) === true
}

interface Token {
  readonly kind: 'text' | 'number' | 'name' | 'sign' | 'end'
  readonly text: string
}

class Parser {
  readonly #tokens: Token[] = []
  #at = 0
  #depth = 0

  constructor(text: string) {
    if (text.length > LENGTH_MAX) throw new SelectorError('the selector is too long')
    TOKEN.lastIndex = 0
    for (let end = text.trimEnd().length; TOKEN.lastIndex < end; ) {
      const at = TOKEN.lastIndex
      const found = TOKEN.exec(text)
      if (found === null)
        throw new SelectorError(`unexpected text at ${at}: ${text.slice(at, at + 20)}`)
      const [, literal, number, name, sign] = found
      if (literal !== undefined)
        this.#tokens.push({ kind: 'text', text: literal.slice(1, -1).replaceAll("''", "'") })
      else if (number !== undefined) this.#tokens.push({ kind: 'number', text: number })
      else if (name !== undefined) this.#tokens.push({ kind: 'name', text: name })
      else this.#tokens.push({ kind: 'sign', text: sign! })
    }
  }

  parse(): Expression {
    const expression = this.#or()
    const { kind, text } = this.#next
    if (kind !== 'end') throw new SelectorError(`unexpected "${text}"`)
    return expression
  }

  get #next(): Token {
    return this.#tokens[this.#at] ?? { kind: 'end', text: 'end' }
  }

  /** Consumes an operator or keyword if it is the next token. */
  #take(text: string): boolean {
    const { kind, text: present } = this.#next
    const isIt =
      kind === 'name' ? present.toUpperCase() === text : kind === 'sign' && present === text
    if (isIt) this.#at += 1
    return isIt
  }

  #expect(text: string): void {
    if (!this.#take(text))
      throw new SelectorError(`"${text}" is missing before "${this.#next.text}"`)
  }

  #or(): Expression {
    this.#depth += 1
    if (this.#depth > DEPTH_MAX) throw new SelectorError('the selector is nested too deeply')
    let left = this.#and()
    while (this.#take('OR')) {
      const [a, b] = [left, this.#and()]
      left = lookup => sqlOr(truth(a(lookup)), truth(b(lookup)))
    }
    this.#depth -= 1
    return left
  }

  #and(): Expression {
    let left = this.#not()
    while (this.#take('AND')) {
      const [a, b] = [left, this.#not()]
      left = lookup => not(sqlOr(not(truth(a(lookup))), not(truth(b(lookup)))))
    }
    return left
  }

  #not(): Expression {
    let isNot = false
    while (this.#take('NOT')) isNot = !isNot
    const operand = this.#comparison()
    return isNot ? lookup => not(truth(operand(lookup))) : operand
  }

  #comparison(): Expression {
    const left = this.#sum()
    for (const sign of ['=', '<>', '<=', '>=', '<', '>'])
      if (this.#take(sign)) {
        const right = this.#sum()
        return lookup => compare(left(lookup), sign, right(lookup))
      }
    if (this.#take('IS')) {
      const isNot = this.#take('NOT')
      this.#expect('NULL')
      return lookup => (left(lookup) === null) !== isNot
    }
    const isNot = this.#take('NOT')
    const test = this.#test(left)
    if (test === null) {
      if (isNot) throw new SelectorError(`unexpected "${this.#next.text}" after NOT`)
      return left
    }
    return isNot ? lookup => not(truth(test(lookup))) : test
  }

  /** Parses BETWEEN, IN or LIKE; null if none follows. */
  #test(left: Expression): Expression | null {
    if (this.#take('BETWEEN')) {
      const low = this.#sum()
      this.#expect('AND')
      const high = this.#sum()
      return lookup => {
        const value = left(lookup)
        const above = compare(value, '>=', low(lookup))
        return not(sqlOr(not(above), not(compare(value, '<=', high(lookup)))))
      }
    }
    if (this.#take('IN')) {
      this.#expect('(')
      const values = new Set<Value>()
      do values.add(this.#literal())
      while (this.#take(','))
      this.#expect(')')
      return lookup => {
        const value = left(lookup)
        return value === null ? null : values.has(value)
      }
    }
    if (!this.#take('LIKE')) return null
    const pattern = this.#literal()
    const escaping = this.#take('ESCAPE') ? this.#literal() : ''
    if (escaping.length > 1) throw new SelectorError('ESCAPE needs a single character')
    const isLike = compileLike(pattern, escaping)
    return lookup => {
      const value = left(lookup)
      return value === null ? null : typeof value === 'string' && isLike(value)
    }
  }

  #literal(): string {
    const { kind, text } = this.#next
    if (kind !== 'text') throw new SelectorError(`a text in quotes is needed, not "${text}"`)
    this.#at += 1
    return text
  }

  #sum(): Expression {
    let left = this.#product()
    for (;;) {
      const sign = this.#take('+') ? 1 : this.#take('-') ? -1 : 0
      if (sign === 0) return left
      const [a, b] = [left, this.#product()]
      left = arithmetic(a, b, (x, y) => x + sign * y)
    }
  }

  #product(): Expression {
    let left = this.#operand()
    for (;;) {
      const isProduct = this.#take('*')
      if (!isProduct && !this.#take('/')) return left
      const [a, b] = [left, this.#operand()]
      left = arithmetic(a, b, isProduct ? (x, y) => x * y : (x, y) => x / y)
    }
  }

  #operand(): Expression {
    let isNegative = false
    for (;;) {
      if (this.#take('-')) isNegative = !isNegative
      else if (!this.#take('+')) break
    }
    const operand = this.#primary()
    const minusOne: Expression = () => -1
    return isNegative ? arithmetic(operand, minusOne, (x, y) => x * y) : operand
  }

  #primary(): Expression {
    if (this.#take('(')) {
      const inner = this.#or()
      this.#expect(')')
      return inner
    }
    const { kind, text } = this.#next
    if (kind === 'end' || kind === 'sign') throw new SelectorError(`unexpected "${text}"`)
    this.#at += 1
    if (kind === 'text') return () => text
    if (kind === 'number') {
      // As in Java.
      const value = /^0[0-7]+$/.test(text) ? Number.parseInt(text, 8) : Number(text)
      return () => value
    }
    const word = text.toUpperCase()
    if (word === 'TRUE' || word === 'FALSE') return () => word === 'TRUE'
    if (/^(NULL|AND|OR|NOT|IN|IS|LIKE|BETWEEN|ESCAPE)$/.test(word))
      throw new SelectorError(`unexpected "${text}"`)
    return lookup => lookup(text)
  }
}

/** null stands for SQL's unknown. */
type Truth = boolean | null

function truth(value: Value): Truth {
  return typeof value === 'boolean' ? value : null
}

function not(value: Truth): Truth {
  return value === null ? null : !value
}

function sqlOr(a: Truth, b: Truth): Truth {
  if (a === true || b === true) return true
  return a === null || b === null ? null : false
}

function compare(a: Value, sign: string, b: Value): Truth {
  if (a === null || b === null) return null
  // Values of different kinds are never equal, and have no order.
  if (typeof a !== typeof b) return false
  if (sign === '=') return a === b
  if (sign === '<>') return a !== b
  if (typeof a !== 'number' || typeof b !== 'number') return false
  if (sign === '<') return a < b
  if (sign === '>') return a > b
  return sign === '<=' ? a <= b : a >= b
}

function arithmetic(
  a: Expression,
  b: Expression,
  run: (x: number, y: number) => number
): Expression {
  return lookup => {
    const [x, y] = [a(lookup), b(lookup)]
    return typeof x === 'number' && typeof y === 'number' ? run(x, y) : null
  }
}
