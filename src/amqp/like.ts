/**
 * The patterns of LIKE. A consumer chooses the pattern and a producer the text, so matching never
 * backtracks: that would take seconds for `%xxx…y` in a long run of `x`.
 */

/** The code points between two `%`, with `ANY` for `_`. */
type Segment = readonly number[]

const ANY = -1
const NO_MATCH = -1
const WORD_BITS = 32

/** Returns a predicate for whether a text matches. `escaping` is one character, or empty. */
export function compileLike(pattern: string, escaping: string): (text: string) => boolean {
  const [first = [], ...middle] = segmentsOf(pattern, escaping)
  const last = middle.pop()
  if (last === undefined) return text => endOfMatch(text, 0, first) === text.length
  const searches = middle.map(searchOf)
  return text => {
    let at = endOfMatch(text, 0, first)
    // The earliest match of each segment leaves the most room for the later ones.
    for (const search of searches) if (at !== NO_MATCH) at = search(text, at)
    let lastAt = text.length
    for (const _ of last) lastAt -= widthOf(text.codePointAt(lastAt - 2) ?? 0)
    return at !== NO_MATCH && at <= lastAt && endOfMatch(text, lastAt, last) !== NO_MATCH
  }
}

function segmentsOf(pattern: string, escaping: string): Segment[] {
  const segments: number[][] = [[]]
  let isEscaped = false
  for (const character of pattern) {
    if (!isEscaped && character === escaping) {
      isEscaped = true
      continue
    }
    if (!isEscaped && character === '%') segments.push([])
    else segments.at(-1)!.push(!isEscaped && character === '_' ? ANY : character.codePointAt(0)!)
    isEscaped = false
  }
  return segments
}

/** Returns the UTF-16 units of a code point. */
function widthOf(point: number): number {
  return point > 0xffff ? 2 : 1
}

/** Returns the end of the segment's match that begins at `from`, or NO_MATCH. */
function endOfMatch(text: string, from: number, segment: Segment): number {
  let at = from
  for (const expected of segment) {
    const point = text.codePointAt(at)
    if (point === undefined || (expected !== ANY && expected !== point)) return NO_MATCH
    at += widthOf(point)
  }
  return at
}

/** Returns a function that finds the end of the segment's first match from a position on. */
function searchOf(segment: Segment): (text: string, from: number) => number {
  if (segment.length > WORD_BITS || segment.includes(ANY))
    return (text, from) => shiftAnd(text, from, segment)
  const literal = String.fromCodePoint(...segment)
  return (text, from) => {
    const at = text.indexOf(literal, from)
    return at < 0 ? NO_MATCH : at + literal.length
  }
}

/**
 * Searches by the shift-and algorithm, which follows 32 candidates in one step. Bit n of `matched`
 * says whether the last n + 1 characters match the beginning of the segment.
 */
function shiftAnd(text: string, from: number, segment: Segment): number {
  const wildcards = new Int32Array(Math.ceil(segment.length / WORD_BITS))
  for (const [n, point] of segment.entries()) if (point === ANY) wildcards[n >> 5]! |= 1 << n
  const masks = new Map<number, Int32Array>()
  for (const [n, point] of segment.entries()) {
    const mask = masks.get(point) ?? wildcards.slice()
    mask[n >> 5]! |= 1 << n
    masks.set(point, mask)
  }
  const matched = new Int32Array(wildcards.length)
  const lastBit = 1 << (segment.length - 1)
  let mask: Int32Array = wildcards
  for (let at = from, before = ANY; at < text.length; ) {
    const point = text.codePointAt(at)!
    if (point !== before) mask = masks.get(point) ?? wildcards
    before = point
    at += widthOf(point)
    for (let word = 0, lowBit = 1; word < matched.length; word++) {
      const bits = matched[word]!
      matched[word] = ((bits << 1) | lowBit) & mask[word]!
      lowBit = bits >>> 31
    }
    if ((matched[matched.length - 1]! & lastBit) !== 0) return at
  }
  return NO_MATCH
}
