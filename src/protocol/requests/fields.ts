/** The kinds of header fields, and typed access to a header. On the wire, all values are text. */
import { ProtocolError } from '../errors.ts'

const BAD_FIELD = 'the header field'

export type ExtFields = Readonly<Record<string, string>> | null

interface Values {
  text: string
  /** 32 bits. */
  int: number
  /** 64 bits; beyond ±2^53 the nearest number. Long.MAX_VALUE sometimes means "none". */
  long: number
  /** By Java's rule: `true` in any case, everything else is false. */
  flag: boolean
  /** A number that its handler parses, to reject it with a remark of its own. */
  decimal: string
}

type Inputs = Omit<Values, 'decimal'> & { decimal: number | string }

export interface Field<Kind extends keyof Values = keyof Values, Required = boolean> {
  readonly kind: Kind
  readonly isRequired: Required
}
export type Fields = Readonly<Record<string, Field>>

export const text: Field<'text', true> = { kind: 'text', isRequired: true }
export const int: Field<'int', true> = { kind: 'int', isRequired: true }
export const long: Field<'long', true> = { kind: 'long', isRequired: true }
export const optText: Field<'text', false> = { kind: 'text', isRequired: false }
export const optInt: Field<'int', false> = { kind: 'int', isRequired: false }
export const optLong: Field<'long', false> = { kind: 'long', isRequired: false }
export const decimal: Field<'decimal', false> = { kind: 'decimal', isRequired: false }
export const flag: Field<'flag', false> = { kind: 'flag', isRequired: false }

/**
 * A received header. Each field is parsed when it is read, so the reader decides which error comes
 * first, and a field that it does not read may be missing. The fields are getters: a spread copies
 * none of them.
 */
export type Header<F extends Fields> = {
  readonly [N in keyof F]:
    | Values[F[N]['kind']]
    | (F[N]['isRequired'] extends true ? never : undefined)
}

type RequiredNames<F extends Fields> = {
  [N in keyof F]: F[N]['isRequired'] extends true ? N : never
}[keyof F]

/** The values of a header to send. Null and undefined omit an optional field. */
export type Input<F extends Fields> = { readonly [N in RequiredNames<F>]: Inputs[F[N]['kind']] } & {
  readonly [N in keyof F]?: Inputs[F[N]['kind']] | null | undefined
}

/** Creates the error for a field that is missing, or whose `text` is not an integer. */
export type FieldError = (name: string, text?: string) => Error

export const badField: FieldError = (name, text) => {
  const problem = text === undefined ? 'missing' : `'${text.slice(0, 40)}', not an integer`
  return new ProtocolError('LMQ_BAD_HEADER', `${BAD_FIELD} ${name} is ${problem}`)
}

/** Returns whether a response's remark is from `badField`. RocketMQ has no code for that error. */
export function reportsBadField(remark: string | null): boolean {
  return remark?.startsWith(BAD_FIELD) === true
}

export type HeaderReader = (texts: ExtFields, error: FieldError) => unknown

/** Returns the reader of such headers, which allocates one small object for each. */
export function headerReader(fields: Fields, wireName = (name: string) => name): HeaderReader {
  class View {
    readonly #texts: ExtFields
    readonly #error: FieldError

    constructor(texts: ExtFields, error: FieldError) {
      this.#texts = texts
      this.#error = error
    }

    static {
      for (const [key, field] of Object.entries(fields)) {
        const name = wireName(key)
        Object.defineProperty(View.prototype, key, {
          get(this: View) {
            return parse(name, field, this.#texts?.[name], this.#error)
          }
        })
      }
    }
  }
  return (texts, error) => new View(texts, error)
}

function parse(name: string, field: Field, text: string | undefined, error: FieldError): unknown {
  if (text === undefined && field.isRequired) throw error(name)
  if (text === undefined || field.kind === 'text' || field.kind === 'decimal') return text
  if (field.kind === 'flag') return text.toLowerCase() === 'true'
  const value = /^[+-]?\d{1,19}$/.test(text) ? Number(text) : Number.NaN
  const fits = field.kind === 'int' ? (value | 0) === value : Math.abs(value) <= 2 ** 63
  if (!fits) throw error(name, text)
  return value
}

/** Converts values to the texts of a header, in their order. */
export function textsOf(values: object): Record<string, string> {
  const texts: Record<string, string> = {}
  for (const name in values) {
    const value: unknown = values[name as keyof typeof values]
    if (value !== null && value !== undefined) texts[name] = String(value)
  }
  return texts
}
