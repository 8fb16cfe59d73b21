/**
 * Converts the human-readable output of a command to JSON, for `--format json`. Table rows become
 * objects keyed by the column titles, `name: value` lines become one object, and other lines become
 * strings. Titles and names that contain spaces are converted to camel case.
 */

import type { TextSink } from '../cli/io.ts'
import { format } from './format.ts'

export type Cell = string | number | boolean

/** Matches only format specifiers and spaces, as in a table row. */
const ROW = /^(?:\s*%-?0?\d*(?:<\d+)?(?:\.\d+)?[sdf]){2,}\s*%n$/
/** A name before one or more values: `#Name value`, `Name: value` or `Name  value`. */
const NAMED =
  /^(?:%n)?(?:#(\w[\w ()/]*?)[ \t]+|([A-Za-z][\w ]*?)(?::\s*| {2,}))((?:%|.*, )[\s\S]*)%n$/
/** Matches `name: value` where both are arguments. */
const PAIR = /^((?:%-?\d*s )?)%-?\d*s\s*[:=]\s*%s%n$/
const RULE = /^[-=\s]*$/
const HEADING = /^=+([^=].*?)=+$/

export class JsonOutput {
  /** Whether the command may never end. Each value is then written on its own line. */
  isEndless = false
  readonly #sink: TextSink
  #titles: readonly string[] = []
  #properties: Record<string, unknown> | null = null
  /** Subject of the properties, for commands that print them for several brokers. */
  #about = ''
  #rest = ''
  #count = 0

  constructor(sink: TextSink) {
    this.#sink = sink
  }

  /** Takes the arguments of `CommandContext.print`. */
  print(pattern: string, cells: readonly Cell[]): void {
    if (this.#rest !== '' || !pattern.endsWith('%n')) {
      this.text(format(pattern, ...cells))
      return
    }
    if (ROW.test(pattern)) this.#row(cells)
    else if (PAIR.test(pattern)) {
      if (cells.length === 3) this.#begin(String(cells[0]))
      this.#property(String(cells.at(-2)), cells.at(-1))
    } else this.#named(pattern, cells)
  }

  #row(cells: readonly Cell[]): void {
    const [first, second] = cells
    if (cells.length > 1 && cells.every(cell => String(cell).startsWith('#')))
      this.#titles = cells.map(cell => keyOf(String(cell)))
    else if (cells.length === this.#titles.length)
      this.value(Object.fromEntries(this.#titles.map((title, at) => [title, trimmed(cells[at]!)])))
    else if (cells.length === 2 && String(first).endsWith(':'))
      this.#property(String(first), second)
    else this.value(cells)
  }

  #named(pattern: string, cells: readonly Cell[]): void {
    const [, title, word, values] = NAMED.exec(pattern) ?? []
    const name = title ?? word
    if (name === undefined || values === undefined) this.text(format(pattern, ...cells))
    else if (cells.length === 1 && /^%[\d.]*[sdf]$/.test(values))
      this.#property(`#${name}`, cells[0])
    else this.#property(`#${name}`, format(values, ...cells))
  }

  /** Accepts verbatim text. Only complete lines are written. */
  text(text: string): void {
    const whole = `${this.#rest}${text}`
    this.#rest = ''
    if (whole.trim() === '') return
    const value = parsed(whole)
    if (value !== undefined) {
      this.value(value)
      return
    }
    const lines = whole.split('\n')
    this.#rest = lines.pop()!
    for (const line of lines) {
      const heading = HEADING.exec(line)?.[1]
      if (heading !== undefined) this.#begin(heading)
      else if (!RULE.test(line)) this.value(line.trim())
    }
  }

  #begin(about: string): void {
    if (about === this.#about) return
    this.#flush()
    this.#about = about
    this.#properties = { about }
  }

  #property(name: string, value: unknown): void {
    const key = keyOf(name)
    // A repeated key starts the properties of the next broker, which have no heading.
    if (this.#about === '' && this.#properties?.[key] !== undefined) this.#flush()
    this.#properties ??= {}
    this.#properties[key] = value
  }

  #flush(): void {
    const properties = this.#properties
    this.#properties = null
    this.#about = ''
    if (properties !== null) this.#write(properties)
  }

  /** Writes a standalone value. */
  value(value: unknown): void {
    this.#flush()
    this.#write(value)
  }

  #write(value: unknown): void {
    const before = this.isEndless ? '' : this.#count === 0 ? '[\n' : ',\n'
    this.#sink(`${before}${JSON.stringify(value)}${this.isEndless ? '\n' : ''}`)
    this.#count += 1
  }

  /** Completes the document: an array, empty if nothing was printed, or nothing after a failure. */
  end(hasFailed: boolean): void {
    const rest = this.#rest
    this.#rest = ''
    if (rest.trim() !== '') this.value(rest.trim())
    this.#flush()
    if (this.isEndless || (hasFailed && this.#count === 0)) return
    this.#sink(this.#count === 0 ? '[]\n' : '\n]\n')
  }
}

/** Removes blanks that align a column. */
function trimmed(cell: Cell): Cell {
  return typeof cell === 'string' ? cell.trim() : cell
}

/**
 * Parses text that is itself JSON, including the Fastjson dialect. Returns undefined for other
 * text.
 */
function parsed(text: string): unknown {
  if (!/^\s*[[{]/.test(text)) return undefined
  // Fastjson writes numeric keys without quotes.
  for (const json of [text, text.replace(/([{,]\s*)(\d+)\s*:/g, '$1"$2":')]) {
    try {
      return JSON.parse(json)
    } catch {}
  }
  return undefined
}

/**
 * Returns a title in camel case: `brokerName` for `#Broker Name`, `messagesPerSecond` for
 * `#Messages/s`. A single name stays as it is.
 */
function keyOf(title: string): string {
  if (/^[\w.-]+:?$/.test(title)) return title.replace(':', '')
  const words = title.replace(/\/s$/, ' per second').match(/\w+/g) ?? ['']
  return words.map((word, at) => (at === 0 ? lowerFirst(word) : upperFirst(word))).join('')
}

function lowerFirst(word: string): string {
  return word === word.toUpperCase() ? word.toLowerCase() : word[0]!.toLowerCase() + word.slice(1)
}

function upperFirst(word: string): string {
  const rest = word.length > 1 && word === word.toUpperCase() ? word.toLowerCase() : word
  return rest[0]!.toUpperCase() + rest.slice(1)
}
