/**
 * Limits of JSON from other programs. A parser needs about a hundred times the memory of a text
 * such as `[[[…` or `[{},{},…`, so the text is measured first, in one pass that builds nothing.
 */
import { ProtocolError, type ProtocolErrorCode } from '../errors.ts'

/** Maximum levels of objects and arrays. No body of the protocol has more than about ten. */
export const JSON_DEPTH_MAX = 64

/** How much one JSON text may contain. */
export interface JsonLimits {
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
 * The default. The widest real request is a registration that fills a frame: about 100 000 topics,
 * each with nine values in two objects.
 */
export const BODY_JSON: JsonLimits = {
  valuesMax: 1_000_000,
  containersMax: 250_000,
  keysMax: 1_000_000,
  membersMax: 120_000
}

/**
 * For the requests of producers and consumers. The widest real one is a heartbeat of 2 MiB: about
 * 16 000 subscriptions, each with seven keys and three containers.
 */
export const CLIENT_JSON: JsonLimits = { ...BODY_JSON, containersMax: 60_000, keysMax: 150_000 }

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

/** Keys so far of the open object at each level. */
const members = new Int32Array(JSON_DEPTH_MAX + 1)

const SLASH = 0x2f
const BACKSLASH = 0x5c

/**
 * Returns the number of values in a text, or throws ProtocolError with `code` as soon as it exceeds
 * a limit. It does not validate the text. Its tokens are those of `parseLenientJson`, which include
 * those of strict JSON: otherwise a quote in a comment could hide the rest.
 */
export function measureJson(
  text: string,
  { valuesMax, containersMax, keysMax, membersMax }: JsonLimits = BODY_JSON,
  code: ProtocolErrorCode = 'LMQ_BAD_BODY'
): number {
  let depth = 0
  let values = 0
  let containers = 0
  let keys = 0
  members[0] = 0
  let isInWord = false
  // A key counts as a value until its colon has come.
  for (let at = 0; at < text.length && values <= valuesMax + 1 && keys <= keysMax; at++) {
    const unit = text.charCodeAt(at)
    const kind = KINDS[Math.min(unit, 127)]
    if (kind === WORD && isInWord) continue
    isInWord = false
    switch (kind) {
      case WORD: {
        const last = unit === SLASH ? commentEnd(text, at) : at
        isInWord = last === at
        values += Number(isInWord)
        at = last
        break
      }
      case QUOTE:
        values += 1
        while (++at < text.length && text.charCodeAt(at) !== unit)
          at += Number(text.charCodeAt(at) === BACKSLASH)
        break
      case OPEN:
        values += 1
        if (++depth > JSON_DEPTH_MAX) throw tooMany(code, JSON_DEPTH_MAX, 'levels')
        if (++containers > containersMax) throw tooMany(code, containersMax, 'objects and arrays')
        members[depth] = 0
        break
      case CLOSE:
        depth -= 1
        break
      case COLON:
        values -= 1
        keys += 1
        if (++members[depth]! > membersMax) throw tooMany(code, membersMax, 'keys in one object')
    }
  }
  if (keys > keysMax) throw tooMany(code, keysMax, 'keys')
  if (values > valuesMax) throw tooMany(code, valuesMax, 'values')
  return values
}

/** Returns the last position of the comment that begins with a slash; `at` if none does. */
function commentEnd(text: string, at: number): number {
  const kind = text[at + 1]
  if (kind !== '/' && kind !== '*') return at
  const close = kind === '/' ? '\n' : '*/'
  const end = text.indexOf(close, at + 2)
  return end < 0 ? text.length : end + close.length - 1
}

function tooMany(code: ProtocolErrorCode, limit: number, what: string): ProtocolError {
  return new ProtocolError(code, `the JSON has more than ${limit} ${what}`)
}
