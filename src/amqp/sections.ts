import { type Typed, types } from './library.ts'
import { endOf, MessageError, simpleAt } from './values.ts'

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
  for (let start = 0; start < bytes.length; ) {
    if (bytes[start] !== 0) throw new MessageError('a section has no descriptor')
    const valueAt = endOf(bytes, start + 1)
    const name = simpleAt(bytes, start + 1)
    const isCode = typeof name === 'number' && name >= Section.header && name <= Section.footer
    const code = isCode ? (name as Section) : BY_NAME.get(name)
    if (code === undefined) throw new MessageError('it has an unknown section')
    const end = endOf(bytes, valueAt)
    parts.push({ code, start, valueAt, end })
    start = end
  }
  return parts
}

/** Decodes a section's value, with its own descriptor if it has one. */
export function decode(bytes: Buffer, { valueAt }: Part): Typed {
  const reader = new types.Reader(bytes)
  reader.position = valueAt
  return reader.read()
}
