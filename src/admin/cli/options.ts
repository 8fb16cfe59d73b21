/** Options of commands. Each is declared under its long name, by which the command reads it. */

import { parseTime, TIME_FORMATS } from '../text/format.ts'
import { CommandError, UsageError } from './errors.ts'

export interface Option<T = unknown> {
  /** One or two letters; empty for an option with a long name only. */
  readonly short: string
  /** `optional`: a value may follow. */
  readonly takesValue: boolean | 'optional'
  readonly required: boolean
  readonly description: string
  readonly role?: 'alternative' | 'argument'
  /** Whether a second occurrence is an error; otherwise the last one counts. */
  readonly rejectsRepeats?: boolean
  /** Converts the word on the command line, which is `true` for an option without a value. */
  read(word: string | true | undefined, name: string): T
}

export type Options = Readonly<Record<string, Option>>
export type OptionSpec = Option & { readonly long: string }
export type Values<O extends Options> = { readonly [K in keyof O]: ReturnType<O[K]['read']> }
/** The words of a command line, by the long name of their option. */
export type Words = ReadonlyMap<string, string | true>

/** Converts a trimmed word, or throws. `name` is the option, for the error. */
type Parser<T> = (text: string, name: string) => T

/** Declares an option with a value. If it is missing, it reads as `fallback` or null. */
export function value<T = string>(
  short: string,
  about: string,
  parse?: Parser<T>
): Option<NoInfer<T> | null>
export function value<T>(
  short: string,
  about: string,
  parse: Parser<T>,
  fallback: T
): Option<NoInfer<T>>
export function value(
  short: string,
  description: string,
  parse: Parser<unknown> = String,
  fallback: unknown = null
): Option {
  const read: Option['read'] = (word, name) =>
    typeof word === 'string' ? parse(word.trim(), name) : fallback
  return { short, takesValue: true, required: false, description, read }
}

/** Declares an option whose value keeps its outer white space, such as a message's body. */
export function verbatim(short: string, about: string): Option<string | null> {
  return { ...value(short, about), read: word => (typeof word === 'string' ? word : null) }
}

/** Declares a whole number, and appends its default to the description. */
export function integerOr(short: string, about: string, fallback: number): Option<number> {
  return value(short, `${about} (default ${fallback})`, integer, fallback)
}

/** Declares `true` or `false`, and appends the default to the description. */
export function booleanOr(short: string, about: string, fallback: boolean): Option<boolean> {
  return value(short, `${about} (default ${fallback})`, boolean, fallback)
}

/** Declares a required option with a value. */
export function required<T = string>(
  short: string,
  about: string,
  parse?: Parser<T>
): Option<NoInfer<T>> {
  return { ...(value(short, about, parse) as Option<T>), required: true }
}

/** Declares an option without a value. */
export function flag(short: string, description: string): Option<boolean> {
  return { ...value(short, description), takesValue: false, read: word => word !== undefined }
}

/** Declares an optional positional argument. */
export function argument(): Option<string | null> {
  return { ...value('', ''), role: 'argument' }
}

/** Declares two options of which exactly one is required. */
export function oneOf<O extends Options>(options: O): O {
  const marked = specsOf(options).map(option => [option.long, { ...option, role: 'alternative' }])
  return Object.fromEntries(marked) as O
}

export function specsOf(options: Options): OptionSpec[] {
  return Object.entries(options).map(([long, option]) => ({ ...option, long }))
}

/** Each value is converted when it is read: as in RocketMQ, an unused option may be invalid. */
export function readOptions<O extends Options>(options: O, words: Words): Values<O> {
  const values = {}
  for (const { short, long, read } of specsOf(options)) {
    const get = (): unknown => read(words.get(long), `-${short || long}`)
    Object.defineProperty(values, long, { get, enumerable: true })
  }
  return values as Values<O>
}

export function integer(text: string, name: string): number {
  if (!/^-?\d+$/.test(text)) throw new UsageError(`${name} needs a whole number, not "${text}"`)
  return Number(text)
}

/** Parses `true` or `false`, which most of RocketMQ's options take instead of being a flag. */
export function boolean(text: string, name: string): boolean {
  if (/^(true|false)$/i.test(text)) return text.toLowerCase() === 'true'
  throw new UsageError(`${name} needs true or false, not "${text}"`)
}

/** Parses one of `TIME_FORMATS` to ms since 1970. */
export function timestamp(text: string): number {
  const wallMs = parseTime(text)
  if (wallMs === null) throw new CommandError(`"${text}" is not a time: use ${TIME_FORMATS}`)
  return wallMs
}

/** Splits at commas. */
export function commaList(text: string): string[] {
  return text.split(',').map(word => word.trim())
}

/** Splits at commas, and omits empty words. */
export function nameList(text: string): string[] {
  return commaList(text).filter(word => word !== '')
}

/** RocketMQ 5.3 also finds the brokers of light message queues (LMQ) by it: they have no route. */
export const ROUTE = {
  cluster: value(
    'c',
    'a cluster, or the parent topic of a light message queue: query the brokers of its route'
  )
}

export const BROKER_OR_CLUSTER = {
  brokerAddr: value('b', 'address of one broker, host:port'),
  clusterName: value('c', 'name of a cluster, for all of its broker groups')
}

export const TARGET = oneOf(BROKER_OR_CLUSTER)
export type Target = Values<typeof TARGET>

export const NAME_SERVERS = {
  namesrvAddr: value('n', "Name server address list, eg: '192.168.0.1:9876;192.168.0.2:9876'")
}
