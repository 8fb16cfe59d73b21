import { ProtocolError, type ProtocolErrorCode } from '../errors.ts'
import { JSON_DEPTH_MAX } from './limits.ts'
import { resolveReferences } from './references.ts'
import { type JsonObject, type JsonValue, ObjectKeyed } from './value.ts'

/**
 * Parses what fastjson, gson and Go clients write, which is not always JSON: bare numbers and bare
 * objects as map keys, `{"$ref":"…"}` for a value written before, unescaped control characters,
 * single quotes, bare words as keys, comments. An object with object keys becomes an ObjectKeyed.
 */

/** Throws ProtocolError with `code` and the position of the error. */
export function parseLenientJson(
  text: string,
  code: ProtocolErrorCode = 'LMQ_BAD_BODY',
  resolvesReferences = true
): JsonValue {
  const parser = new Parser(text, code)
  const value = parser.document()
  return parser.sawReference && resolvesReferences ? resolveReferences(value) : value
}

/** An object without a prototype. V8 reads `Object.create(null)` more slowly. */
const Plain = class {} as new () => JsonObject
Object.setPrototypeOf(Plain.prototype, null)
delete (Plain.prototype as { constructor?: unknown }).constructor

/** Text of a string up to its end or an escape. */
const PART = { '"': /[^"\\]*/y, "'": /[^'\\]*/y } as const
type Quote = keyof typeof PART

/** Each escape takes memory until its string is complete, and `measureJson` does not count them. */
const ESCAPES_MAX = 500_000

const ESCAPES: Readonly<Record<string, string>> = {
  n: '\n',
  r: '\r',
  t: '\t',
  b: '\b',
  f: '\f',
  F: '\f',
  v: '\v'
}

class Parser {
  sawReference: boolean = false
  readonly #text: string
  readonly #code: ProtocolErrorCode
  #at = 0
  #escapes = 0

  constructor(text: string, code: ProtocolErrorCode) {
    this.#text = text
    this.#code = code
  }

  document(): JsonValue {
    const value = this.#value(0)
    if (this.#skipBlanks() !== '') throw this.#bad('text after the end')
    return value
  }

  #value(depth: number): JsonValue {
    if (depth > JSON_DEPTH_MAX) throw this.#bad(`more than ${JSON_DEPTH_MAX} levels`)
    const first = this.#skipBlanks()
    if (first === '{') return this.#object(depth)
    if (first === '[') return this.#array(depth)
    if (first === '"' || first === "'") return this.#string(first)
    return this.#word()
  }

  #array(depth: number): JsonValue[] {
    const items: JsonValue[] = []
    this.#at++
    for (;;) {
      const next = this.#skipBlanks()
      if (next === ']') break
      if (next === ',') this.#at++
      else items.push(this.#value(depth + 1))
    }
    this.#at++
    return items
  }

  #object(depth: number): JsonValue {
    const plain = new Plain()
    let keyed: ObjectKeyed | null = null
    this.#at++
    for (;;) {
      const next = this.#skipBlanks()
      if (next === '}') break
      if (next === ',') {
        this.#at++
        continue
      }
      const key = next === '{' ? this.#value(depth + 1) : this.#key(next)
      if (this.#skipBlanks() !== ':') throw this.#bad('no colon after a key')
      this.#at++
      const value = this.#value(depth + 1)
      if (typeof key === 'string' && keyed === null) {
        plain[key] = value
        if (key === '$ref') this.sawReference = true
      } else {
        if (keyed === null) {
          keyed = new ObjectKeyed()
          keyed.entries.push(...Object.entries(plain))
        }
        keyed.entries.push([key, value])
      }
    }
    this.#at++
    return keyed ?? plain
  }

  #key(first: string): string {
    return first === '"' || first === "'" ? this.#string(first) : this.#bare()
  }

  #word(): JsonValue {
    const word = this.#bare()
    if (word === 'true') return true
    if (word === 'false') return false
    if (word === 'null' || word === 'undefined' || word === 'NaN') return null
    const number = Number(word)
    if (Number.isNaN(number)) throw this.#bad(`'${word.slice(0, 20)}' is not a value`)
    return number
  }

  #bare(): string {
    const start = this.#at
    while (this.#at < this.#text.length && !endsWord(this.#text[this.#at]!)) this.#at++
    if (this.#at === start) throw this.#bad('a value is missing')
    return this.#text.slice(start, this.#at)
  }

  #string(quote: Quote): string {
    const part = PART[quote]
    // The space makes V8 copy the string. A mere slice would keep the whole text alive.
    let result = ' '
    for (;;) {
      const start = ++this.#at
      part.lastIndex = start
      part.test(this.#text)
      this.#at = part.lastIndex
      result += this.#text.slice(start, this.#at)
      if (this.#text[this.#at] !== '\\') break
      result += this.#escape()
    }
    if (this.#text[this.#at++] !== quote) throw this.#bad('an unterminated string')
    return result.slice(1)
  }

  /** Reads an escape. The position is then that of its last character. */
  #escape(): string {
    if (++this.#escapes > ESCAPES_MAX) throw this.#bad(`more than ${ESCAPES_MAX} escapes`)
    const character = this.#text[++this.#at]
    if (character === undefined) throw this.#bad('an unterminated string')
    if (character === 'u') return this.#unit(4)
    if (character === 'x') return this.#unit(2)
    return ESCAPES[character] ?? character
  }

  #unit(digits: number): string {
    const hex = this.#text.slice(this.#at + 1, this.#at + 1 + digits)
    if (hex.length < digits || !/^[0-9a-fA-F]+$/.test(hex)) throw this.#bad('an invalid escape')
    this.#at += digits
    return String.fromCharCode(Number.parseInt(hex, 16))
  }

  #skipBlanks(): string {
    for (;;) {
      while (this.#at < this.#text.length && this.#text.charCodeAt(this.#at) <= 32) this.#at++
      const next = this.#text[this.#at] ?? ''
      if (next !== '/' || !this.#skipComment()) return next
    }
  }

  #skipComment(): boolean {
    const kind = this.#text[this.#at + 1]
    if (kind !== '/' && kind !== '*') return false
    const [close, length] = kind === '/' ? ['\n', 1] : ['*/', 2]
    const end = this.#text.indexOf(close as string, this.#at + 2)
    this.#at = end < 0 ? this.#text.length : end + (length as number)
    return true
  }

  #bad(what: string): ProtocolError {
    return new ProtocolError(this.#code, `invalid JSON: ${what} at character ${this.#at}`)
  }
}

function endsWord(character: string): boolean {
  return character <= ' ' || ',:{}[]"\''.includes(character)
}
