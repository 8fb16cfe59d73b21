import { type Typed, types } from './library.ts'
import { endOf, MessageError, simpleAt, ValueBudget } from './values.ts'

/** Sections of a message (AMQP 1.0 part 3, 3.2). */
export const Section = {
  header: 0x70,
  deliveryAnnotations: 0x71,
  annotations: 0x72,
  properties: 0x73,
  applicationProperties: 0x74,
  data: 0x75,
  sequence: 0x76,
  value: 0x77,
  footer: 0x78
} as const
export type Section = (typeof Section)[keyof typeof Section]

const BY_NAME: ReadonlyMap<unknown, Section> = new Map<unknown, Section>([
  ['amqp:header:list', Section.header],
  ['amqp:delivery-annotations:map', Section.deliveryAnnotations],
  ['amqp:message-annotations:map', Section.annotations],
  ['amqp:properties:list', Section.properties],
  ['amqp:application-properties:map', Section.applicationProperties],
  ['amqp:data:binary', Section.data],
  ['amqp:amqp-sequence:list', Section.sequence],
  ['amqp:value:*', Section.value],
  ['amqp:footer:map', Section.footer]
])

/** Maximum sections of a message. Only a body has several, each usually of 4 KB or more. */
const SECTIONS_MAX = 16_384
/** Maximum values of a section that is decoded. The library allocates an object for each. */
const VALUES_MAX = 16_384

/** The range of a section in an encoded message. */
export interface Part {
  readonly code: Section
  readonly start: number
  /** Start of the value, after the section's descriptor. */
  readonly valueAt: number
  readonly end: number
}

/** Finds the sections and checks their encoding. Throws a MessageError. */
export function partsOf(bytes: Buffer): Part[] {
  const parts: Part[] = []
  const budget = new ValueBudget()
  let seen = 0
  for (let start = 0; start < bytes.length; ) {
    if (bytes[start] !== 0) throw new MessageError('a section has no descriptor')
    const valueAt = endOf(bytes, start + 1, budget)
    const name = simpleAt(bytes, start + 1)
    const isCode = typeof name === 'number' && name >= Section.header && name <= Section.footer
    const code = isCode ? (name as Section) : BY_NAME.get(name)
    if (code === undefined) throw new MessageError('it has an unknown section')
    if (parts.length === SECTIONS_MAX)
      throw new MessageError(`it has more than ${SECTIONS_MAX} sections`)
    // Repeating a section would multiply the values that are decoded.
    const bit = 1 << (code - Section.header)
    if (code < Section.data && (seen & bit) !== 0) throw new MessageError('it repeats a section')
    seen |= bit
    const end = endOf(bytes, valueAt, budget)
    parts.push({ code, start, valueAt, end })
    start = end
  }
  return parts
}

/**
 * Decodes a section's value, with its own descriptor if it has one. Throws a MessageError if it has
 * too many values.
 */
export function decode(bytes: Buffer, { valueAt, end }: Part): Typed {
  // Each value takes at least a byte.
  if (end - valueAt > VALUES_MAX) endOf(bytes, valueAt, new ValueBudget(VALUES_MAX))
  const reader = new types.Reader(bytes)
  reader.position = valueAt
  return reader.read()
}
