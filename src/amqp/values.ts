/**
 * Validates and reads encoded values (AMQP 1.0 part 1) without allocating an object for each.
 * `rhea` takes longer to decode a message than the gateway takes for everything else.
 */

/** Limits recursion. */
const DEPTH_MAX = 64
/** Fields of the longest list that AMQP defines for a message, the section `properties`. */
const FIELDS_MAX = 13
/** Maximum items of the lists, maps and arrays of a message. */
const VALUES_MAX = 1_048_576
const DESCRIBED = 0x00
const BYTES_SHORT = 0xa
const BYTES_LONG = 0xb
/** Codes above it belong to arrays. */
const ARRAY_FIRST = 0xe0
/** Bit of the code of a compound whose size and count have four bytes each, not one. */
const IS_LONG = 0x10
/** Bytes of a fixed value by the first half of its code. */
const FIXED_BYTES = [0, 0, 0, 0, 0, 1, 2, 4, 8, 16]

const KNOWN = new Uint8Array(256)
for (const code of Buffer.from(
  '404142434445505152535455566061707172737480818283849498a0a1a3b0b1b3c0c1d0d1e0f0',
  'hex'
))
  KNOWN[code] = 1

export class MessageError extends Error {}

/** Limits the values that are visited, because a few megabytes can encode millions. */
export class ValueBudget {
  readonly #max: number
  #spent = 0

  constructor(max: number = VALUES_MAX) {
    this.#max = max
  }

  /** Throws a MessageError beyond the limit. */
  spend(values: number): void {
    this.#spent += values
    if (this.#spent > this.#max) throw new MessageError(`it has more than ${this.#max} values`)
  }
}

/**
 * Returns the end of the value at `at`. Throws a MessageError if the value is malformed, or its
 * items exceed the budget.
 */
export function endOf(bytes: Buffer, at: number, budget = new ValueBudget(), depth = 0): number {
  if (depth > DEPTH_MAX) throw malformed()
  if (bytes[at] !== DESCRIBED)
    return endOfContent(bytes, at + 1, bytes[at] ?? DESCRIBED, budget, depth)
  budget.spend(1)
  return endOf(bytes, endOf(bytes, at + 1, budget, depth + 1), budget, depth + 1)
}

/** Returns the end of a value whose type code precedes `at`, or precedes its array. */
function endOfContent(
  bytes: Buffer,
  at: number,
  code: number,
  budget: ValueBudget,
  depth: number
): number {
  if (KNOWN[code] !== 1 || depth > DEPTH_MAX) throw malformed()
  const kind = code >> 4
  const end =
    kind < BYTES_SHORT
      ? at + FIXED_BYTES[kind]!
      : kind > BYTES_LONG
        ? endOfItems(bytes, at, code, budget, depth + 1)
        : at + (kind === BYTES_SHORT ? 1 : 4) + sizeAt(bytes, at, kind === BYTES_LONG)
  if (end > bytes.length) throw malformed()
  return end
}

function endOfItems(
  bytes: Buffer,
  at: number,
  code: number,
  budget: ValueBudget,
  depth: number
): number {
  const isLong = (code & IS_LONG) !== 0
  const width = isLong ? 4 : 1
  const end = at + width + sizeAt(bytes, at, isLong)
  const count = sizeAt(bytes, at + width, isLong)
  budget.spend(count)
  let next = at + 2 * width
  if (code < ARRAY_FIRST) for (let i = 0; i < count; i++) next = endOf(bytes, next, budget, depth)
  else {
    for (; bytes[next] === DESCRIBED; budget.spend(1)) next = endOf(bytes, next + 1, budget, depth)
    const type = bytes[next++] ?? DESCRIBED
    // The size has to bound the number of values.
    if (FIXED_BYTES[type >> 4] === 0 && count > 0) throw malformed()
    for (let i = 0; i < count; i++) next = endOfContent(bytes, next, type, budget, depth)
  }
  if (next !== end) throw malformed()
  return end
}

function sizeAt(bytes: Buffer, at: number, isLong: boolean): number {
  if (at + (isLong ? 4 : 1) > bytes.length) throw malformed()
  return isLong ? bytes.readUInt32BE(at) : bytes[at]!
}

function malformed(): MessageError {
  return new MessageError('it is malformed')
}

export type Simple = string | number | boolean | null | undefined

/**
 * Returns the value at `at` if it is a string, a non-negative integer or a boolean, otherwise
 * undefined.
 */
export function simpleAt(bytes: Buffer, at: number): Simple {
  switch (bytes[at]) {
    case 0x40:
      return null
    case 0x41:
      return true
    case 0x42:
      return false
    case 0x56:
      return bytes[at + 1] === 1
    case 0x43:
    case 0x44:
      return 0
    case 0x50:
    case 0x52:
    case 0x53:
      return bytes[at + 1]
    case 0x60:
      return bytes.readUInt16BE(at + 1)
    case 0x70:
      return bytes.readUInt32BE(at + 1)
    case 0x80:
      return Number(bytes.readBigUInt64BE(at + 1))
    case 0xa1:
    case 0xa3:
      return bytes.toString('utf8', at + 2, at + 2 + bytes[at + 1]!)
    case 0xb1:
    case 0xb3:
      return bytes.toString('utf8', at + 5, at + 5 + bytes.readUInt32BE(at + 1))
    default:
      return undefined
  }
}

/** Returns the first simple values of a list that `endOf` has checked; none if it is no list. */
export function simpleFieldsAt(bytes: Buffer, at: number): Simple[] {
  const fields: Simple[] = []
  const code = bytes[at]
  if (code !== 0xc0 && code !== 0xd0) return fields
  const width = code === 0xd0 ? 4 : 1
  const count = Math.min(FIELDS_MAX, sizeAt(bytes, at + 1 + width, code === 0xd0))
  for (let i = 0, next = at + 1 + 2 * width; i < count; i++, next = endOf(bytes, next))
    fields.push(simpleAt(bytes, next))
  return fields
}
