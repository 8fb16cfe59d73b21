/**
 * Limits of JSON from other programs. A parser needs about a hundred times the memory of a text
 * such as `[[[…` or `[{},{},…`, so the text is measured first, in one pass that builds nothing.
 */
import { ProtocolError, type ProtocolErrorCode } from '../errors.ts'

/** Maximum levels of objects and arrays. No body of the protocol has more than about ten. */
export const JSON_DEPTH_MAX = 64

/** How much one JSON text may contain. */
export interface JsonLimits {
  /** Size of a body, which `parseJson` checks. Without it, only the frame limits the size. */
  readonly bytesMax?: number
  /** Values of all kinds, including objects and arrays. Keys do not count. */
  readonly valuesMax: number
  /** Objects and arrays, which cost several times as much as other values. */
  readonly containersMax: number
  /** Keys of all objects. A key that the parser has not seen before is as costly as an object. */
  readonly keysMax: number
  /** Keys of one object. They are all different, and each may become a topic or a group. */
  readonly membersMax: number
}

/**
 * The default. The widest real body is a registration that fills a frame: about 100 000 topics,
 * each with nine values in two objects.
 */
export const BODY_JSON: JsonLimits = {
  valuesMax: 1_000_000,
  containersMax: 250_000,
  keysMax: 1_000_000,
  membersMax: 120_000
}

/**
 * For the requests that a server parses in one piece, which is all but registrations. The widest
 * real one is a heartbeat of 2 MiB: about 16 000 subscriptions, each with seven keys and three
 * containers. The longest real maps, those of a drain, are sent in parts of 1 000 keys.
 */
export const REQUEST_JSON: JsonLimits = {
  ...BODY_JSON,
  bytesMax: 4 * 1024 * 1024,
  valuesMax: 250_000,
  containersMax: 60_000,
  keysMax: 150_000,
  membersMax: 32_768
}

/** For the tables that a broker returns or has stored, such as all offsets: only depth counts. */
export const TABLE_JSON: JsonLimits = {
  valuesMax: Infinity,
  containersMax: Infinity,
  keysMax: Infinity,
  membersMax: Infinity
}

/** Kinds of characters outside of strings. All that `KINDS` lacks belong to a bare word. */
const [WORD, BLANK, OPEN, CLOSE, COLON, QUOTE] = [0, 1, 2, 3, 4, 5]
const KINDS = new Uint8Array(128).fill(BLANK, 0, 33)
for (const [kind, characters] of ['', ',', '{[', '}]', ':', `"'`].entries())
  for (const character of characters) KINDS[character.charCodeAt(0)] = kind

/** In a text such as a header, the runs are too short to be worth a call for each. */
const SHORT_LENGTH_MAX = 4096
const NEWLINE = 0x0a
const STAR = 0x2a
const SLASH = 0x2f
const BACKSLASH = 0x5c

/**
 * Returns the number of values in a text, or throws ProtocolError with `code` as soon as it exceeds
 * a limit. It does not validate the text. Its tokens are those of `parseLenientJson`, which include
 * those of strict JSON: otherwise a quote in a comment could hide the rest.
 */
export function measureJson(
  text: string,
  limits: JsonLimits = BODY_JSON,
  code: ProtocolErrorCode = 'LMQ_BAD_BODY'
): number {
  const meter = new JsonMeter(text, limits, code)
  meter.advance(text.length)
  return meter.values
}

/** Does the work of `measureJson`, for a large text in several calls. */
export class JsonMeter {
  /** Values so far. A key counts as one until its colon has come. */
  values = 0
  readonly #text: string
  readonly #limits: JsonLimits
  readonly #code: ProtocolErrorCode
  /** Keys so far of each open array or object, after those outside of all. */
  readonly #members = [0]
  /** Arrays and objects that are open. */
  #depth = 0
  #at = 0
  #containers = 0
  #keys = 0
  #isInWord = false
  /** The character that ends the present string; 0 outside of strings. */
  #quote = 0

  constructor(text: string, limits: JsonLimits, code: ProtocolErrorCode) {
    this.#text = text
    this.#limits = limits
    this.#code = code
  }

  /** Measures about this many further characters. Returns whether any remain. */
  advance(characters: number): boolean {
    this.#count(Math.min(this.#text.length, this.#at + characters))
    const { valuesMax, containersMax, keysMax, membersMax } = this.#limits
    const hasMore = this.#at < this.#text.length
    if (this.#depth > JSON_DEPTH_MAX) throw this.#tooMany(JSON_DEPTH_MAX, 'levels')
    if (this.#containers > containersMax) throw this.#tooMany(containersMax, 'objects and arrays')
    if (this.#members[this.#depth]! > membersMax)
      throw this.#tooMany(membersMax, 'keys in one object')
    if (this.#keys > keysMax) throw this.#tooMany(keysMax, 'keys')
    // Before the end of the text, the last value may yet prove to be a key.
    if (this.values > valuesMax + (hasMore ? 1 : 0)) throw this.#tooMany(valuesMax, 'values')
    return hasMore
  }

  /**
   * Counts the tokens before `end`, and stops after the first one that exceeds a limit. Each JSON
   * header passes through this loop, so it makes no call for a token of a short text.
   */
  #count(end: number): void {
    const text = this.#text
    const members = this.#members
    const { valuesMax, containersMax, keysMax, membersMax } = this.#limits
    const isLong = text.length > SHORT_LENGTH_MAX
    let at = this.#at
    let quote = this.#quote
    let isInWord = this.#isInWord
    for (; at < end; at++) {
      if (isLong) at = skipRun(text, at, end, quote, isInWord)
      const unit = text.charCodeAt(at)
      if (quote !== 0) {
        if (unit === BACKSLASH) at++
        else if (unit === quote) quote = 0
        continue
      }
      const kind = KINDS[Math.min(unit, 127)]
      if (kind === WORD && isInWord) continue
      isInWord = false
      const exceedsLimit =
        this.values > valuesMax + 1 ||
        this.#keys > keysMax ||
        this.#containers > containersMax ||
        this.#depth > JSON_DEPTH_MAX ||
        members[this.#depth]! > membersMax
      if (exceedsLimit) break
      switch (kind) {
        case WORD: {
          const last = unit === SLASH ? commentEnd(text, at) : at
          isInWord = last === at
          this.values += Number(isInWord)
          at = last
          break
        }
        case QUOTE:
          this.values += 1
          quote = unit
          break
        case OPEN:
          this.values += 1
          this.#containers += 1
          this.#depth += 1
          members[this.#depth] = 0
          break
        case CLOSE:
          // A bracket that closes nothing counts as a value, so that a run of them ends the scan.
          this.values += this.#depth === 0 ? 1 : 0
          this.#depth = Math.max(0, this.#depth - 1)
          break
        case COLON:
          this.values -= 1
          this.#keys += 1
          members[this.#depth]! += 1
      }
    }
    this.#at = at
    this.#quote = quote
    this.#isInWord = isInWord
  }

  #tooMany(limit: number, what: string): ProtocolError {
    return new ProtocolError(this.#code, `the JSON has more than ${limit} ${what}`)
  }
}

/**
 * Returns the next position that changes the meter's state: the end of the present string, or the
 * last character of a run of separators or of a word that has begun.
 */
function skipRun(
  text: string,
  from: number,
  end: number,
  quote: number,
  isInWord: boolean
): number {
  if (quote !== 0) return stringEnd(text, from, end, quote)
  const kind = KINDS[Math.min(text.charCodeAt(from), 127)]
  if (kind !== BLANK && !(kind === WORD && isInWord)) return from
  let at = from + 1
  while (at < end && KINDS[Math.min(text.charCodeAt(at), 127)] === kind) at++
  return at - 1
}

/**
 * Returns the position of the quote that ends a string. If there is none before `end`, returns
 * `end`, or the position after it if an escape reaches that far.
 */
function stringEnd(text: string, from: number, end: number, quote: number): number {
  let at = from
  while (at < end) {
    const unit = text.charCodeAt(at)
    if (unit === quote) break
    at += unit === BACKSLASH ? 2 : 1
  }
  return at
}

/** Returns the last position of the comment that begins with a slash; `at` if none does. */
export function commentEnd(text: string, at: number): number {
  const kind = text.charCodeAt(at + 1)
  if (kind !== SLASH && kind !== STAR) return at
  // A native search would cost more than a short comment, of which a text may have a million.
  for (let end = at + 2; end < text.length; end++) {
    const unit = text.charCodeAt(end)
    if (kind === SLASH && unit === NEWLINE) return end
    if (kind === STAR && unit === STAR && text.charCodeAt(end + 1) === SLASH) return end + 1
  }
  return text.length
}
