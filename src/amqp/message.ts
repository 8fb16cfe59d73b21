import { isUtf8 } from 'node:buffer'
import type { ReceivedMessage } from '../client/index.ts'
import { plainBody } from '../client/parts.ts'
import {
  FIRST_POSITION,
  MessageProperty,
  PROPERTIES_BYTES_MAX,
  propertiesText
} from '../protocol/index.ts'
import { messages, type Typed, types } from './library.ts'
import { decode, type Part, partsOf, Section } from './sections.ts'
import type { Lookup, Value } from './selector.ts'
import { MessageError, simpleFieldsAt } from './values.ts'

const BINARIES: ReadonlySet<number> = new Set([0xa0, 0xb0])
const STRINGS: ReadonlySet<number> = new Set([0xa1, 0xb1])
const DELIVERY_TIME = 'x-opt-delivery-time'
/** Index of the message group among the properties of a message. */
const GROUP_AT = 10
const PRIORITY_DEFAULT = 4
const PRIORITY_MAX = 9
/** Size limit of a message's properties, leaving space for those that brokers add. */
const PROPERTIES_BUDGET_BYTES = PROPERTIES_BYTES_MAX - 2_048

/** Names of a message's properties in RocketMQ. */
const Name = {
  /** Base64 of the sections between header and body, so that nothing loses its type. */
  sections: 'amqpSections',
  /**
   * `text` for a body that is UTF-8, `data` for bytes, else `sections`: the body is encoded.
   * `whole`: it also has the sections before it, which were too large for a property.
   */
  body: 'amqpBody',
  /** Time of expiry, ms since 1970. */
  expires: 'amqpExpires',
  /** `false` for a message that JMS calls non-persistent; it is stored anyway. */
  durable: 'amqpDurable'
} as const

const RESERVED_PROPERTIES: ReadonlySet<string> = new Set([
  ...Object.values(Name),
  ...Object.values(MessageProperty),
  FIRST_POSITION,
  '__BORNHOST',
  'BORN_TIMESTAMP',
  'TRACE_CONTEXT'
])

// biome-ignore lint/suspicious/noControlCharactersInRegex: they separate stored properties
const SEPARATOR = /[\u0001\u0002]/

/** An encoded message, as a client sent it. */
export interface SentMessage {
  /** The message's own address, used by anonymous senders; null if it has none. */
  readonly to: string | null
  readonly body: Buffer
  /** Properties for RocketMQ, without those that depend on the destination. */
  readonly properties: readonly (readonly [string, string])[]
  /** Value of `subject`, which JMS calls the type; null if there is none. */
  readonly subject: string | null
  /** Whether the message's id is the first of its KEYS. */
  readonly hasId: boolean
}

/** Returns the value inside an `amqp-value` section, with its descriptor. Throws MessageError. */
export function describedBody(bytes: Buffer): Typed {
  const part = partsOf(bytes).find(({ code }) => code === Section.value)
  if (part === undefined) throw new MessageError('it has no value')
  return decode(bytes, part)
}

/**
 * Parses a message that a client sent at `nowMs`, ms since 1970. Throws an Error if it is
 * malformed.
 */
export function parseSentMessage(bytes: Buffer, nowMs: number): SentMessage {
  const properties: [string, string][] = []
  /** Copies of the application's properties for RocketMQ's clients. */
  const copies: [string, string][] = []
  const keys: string[] = []
  const bodies: Part[] = []
  const kept: Buffer[] = []
  let to: string | null = null
  let subject: string | null = null
  let hasId = false
  // Clients leave out a header that has only defaults.
  let isDurable = false
  let priority = PRIORITY_DEFAULT
  for (const part of partsOf(bytes)) {
    const { code, start, valueAt, end } = part
    if (code === Section.deliveryAnnotations || code === Section.footer) continue
    if (code >= Section.data) {
      bodies.push(part)
      continue
    }
    if (code === Section.header) {
      const [durable, specified, ttl] = simpleFieldsAt(bytes, valueAt)
      isDurable = durable === true
      if (typeof specified === 'number') priority = specified
      if (typeof ttl === 'number') properties.push([Name.expires, String(nowMs + ttl)])
      continue
    }
    kept.push(bytes.subarray(start, end))
    if (code === Section.annotations) {
      if (bytes.subarray(start, end).includes(DELIVERY_TIME)) {
        const annotations = types.unwrap(decode(bytes, part)) as Record<string, unknown>
        const dueMs = Number(annotations[DELIVERY_TIME])
        if (dueMs > nowMs) properties.push([MessageProperty.TIMER_DELIVER_MS, String(dueMs)])
      }
    } else if (code === Section.properties) {
      const fields = simpleFieldsAt(bytes, valueAt)
      const [id, , destination, type] = fields
      const group = fields[GROUP_AT]
      if (typeof group === 'string' && isStorable(MessageProperty.SHARDING_KEY, group))
        properties.push([MessageProperty.SHARDING_KEY, group])
      if (typeof destination === 'string') to = destination
      if (typeof type === 'string') subject = type
      if (typeof id === 'string' && isStorable(MessageProperty.KEYS, id)) {
        keys.unshift(id)
        hasId = !id.includes(' ')
      }
    } else
      for (const [name, value] of Object.entries(types.unwrap(decode(bytes, part)) as object)) {
        const text = String(value)
        if (!isStorable(name, text)) continue
        if (name === MessageProperty.KEYS) keys.push(text)
        else if (!RESERVED_PROPERTIES.has(name)) copies.push([name, text])
      }
  }
  if (!isDurable) properties.push([Name.durable, 'false'])
  properties.push([MessageProperty.PRIORITY, String(priority)])
  if (keys.length > 0) properties.push([MessageProperty.KEYS, keys.join(' ')])
  let freeBytes = PROPERTIES_BUDGET_BYTES - sizeOf([MessageProperty.TAGS, subject ?? ''])
  for (const property of properties) freeBytes -= sizeOf(property)
  const sections = Buffer.concat(kept)
  const encoded = sections.toString('base64')
  let { kind, body } = bodyOf(bytes, bodies)
  if (encoded.length <= freeBytes) {
    properties.push([Name.sections, encoded])
    freeBytes -= encoded.length
  } else {
    kind = 'whole'
    const encodedBody = bytes.subarray(bodies[0]?.start ?? bytes.length, bodies.at(-1)?.end)
    body = Buffer.concat([sections, encodedBody])
  }
  properties.push([Name.body, kind])
  for (const copy of copies) {
    const size = sizeOf(copy)
    if (size > freeBytes) continue
    properties.push(copy)
    freeBytes -= size
  }
  return { to, subject, body, properties, hasId }
}

/** Returns the bytes of a stored property with its two separators. */
function sizeOf([name, text]: readonly [string, string]): number {
  return Buffer.byteLength(name) + Buffer.byteLength(text) + 2
}

function bodyOf(bytes: Buffer, parts: readonly Part[]): { kind: string; body: Buffer } {
  const [first] = parts
  if (first === undefined) return { kind: 'sections', body: Buffer.alloc(0) }
  // The type and a length of one or four bytes come first.
  const contentOf = ({ valueAt, end }: Part): Buffer =>
    bytes.subarray(valueAt + ((bytes[valueAt]! & 0x10) === 0 ? 2 : 5), end)
  // Some clients write large bodies in several parts, and others read only one of them.
  if (parts.every(({ code, valueAt }) => code === Section.data && BINARIES.has(bytes[valueAt]!)))
    return {
      kind: 'data',
      body: parts.length === 1 ? contentOf(first) : Buffer.concat(parts.map(contentOf))
    }
  if (parts.length === 1 && first.code === Section.value && STRINGS.has(bytes[first.valueAt]!))
    return { kind: 'text', body: contentOf(first) }
  return { kind: 'sections', body: bytes.subarray(first.start, parts.at(-1)!.end) }
}

function isStorable(name: string, text: string): boolean {
  return name !== '' && text !== '' && !SEPARATOR.test(name) && !SEPARATOR.test(text)
}

/** Encodes properties for the log, adding `tag` if there is one. */
export function storedProperties(
  properties: readonly (readonly [string, string])[],
  tag: string | null
): Buffer {
  const all = [...properties]
  if (tag !== null && isStorable(MessageProperty.TAGS, tag)) all.push([MessageProperty.TAGS, tag])
  return Buffer.from(propertiesText(all))
}

/** Returns the priority, from 0 to 9. A RocketMQ producer's may be higher, or missing. */
export function priorityOf({ properties }: ReceivedMessage): number {
  const specified = Number(properties.get(MessageProperty.PRIORITY) ?? PRIORITY_DEFAULT)
  return specified >= 0 ? Math.min(specified, PRIORITY_MAX) : PRIORITY_DEFAULT
}

/**
 * Returns the name of the message group, which RocketMQ's older clients call sharding key; null for
 * none.
 */
export function groupOf({ properties }: ReceivedMessage): string | null {
  return properties.get(MessageProperty.SHARDING_KEY) ?? null
}

/** Returns whether the message has expired. */
export function isExpired({ properties }: ReceivedMessage, nowMs: number): boolean {
  const expires = properties.get(Name.expires)
  return expires !== undefined && Number(expires) <= nowMs
}

/**
 * Encodes a stored message for a consumer. `failures`: number of earlier deliveries. A RocketMQ
 * producer's message is a text if its body is UTF-8, else bytes.
 */
export function encodeMessage(
  message: ReceivedMessage,
  destination: Destination,
  failures: number,
  nowMs: number
): Buffer {
  const { properties } = message
  const expires = properties.get(Name.expires)
  const ttlMs = expires === undefined ? null : Math.max(1, Number(expires) - nowMs)
  const durable = properties.get(Name.durable) !== 'false'
  const header = encodeHeader(durable, priorityOf(message), ttlMs, failures)
  const sections = sectionsOf(message)
  if (sections === null) return Buffer.concat([header, ...encodeForeign(message, destination)])
  const kind = properties.get(Name.body)
  if (kind === 'whole') return Buffer.concat([header, sections])
  const body = plainBody(message)
  const encoded = kind === 'sections' ? [body] : encodeBody(body, kind === 'text')
  return Buffer.concat([header, sections, ...encoded])
}

/**
 * Returns the encoded sections between header and body, maybe with the body; null for a message of
 * a RocketMQ producer.
 */
function sectionsOf(message: ReceivedMessage): Buffer | null {
  const { properties } = message
  if (hasSectionsInBody(message)) return plainBody(message)
  // A message may consist of only a body.
  const none = properties.has(Name.body) ? '' : undefined
  const sections = properties.get(Name.sections) ?? none
  return sections === undefined ? null : Buffer.from(sections, 'base64')
}

/** Returns whether the stored body also has the properties, because they are large. */
export function hasSectionsInBody({ properties }: ReceivedMessage): boolean {
  return properties.get(Name.body) === 'whole'
}

/** Address of a message for a consumer. */
export interface Destination {
  readonly address: string
  readonly isTopic: boolean
}

/** Encodes the header section: a list of five fields. */
function encodeHeader(
  durable: boolean,
  priority: number,
  ttlMs: number | null,
  failures: number
): Buffer {
  const uint = (value: number): number[] => [
    0x70,
    (value >>> 24) & 0xff,
    (value >>> 16) & 0xff,
    (value >>> 8) & 0xff,
    value & 0xff
  ]
  const ttl = ttlMs === null ? [0x40] : uint(Math.min(ttlMs, 0xffff_ffff))
  const fields = [durable ? 0x41 : 0x42, 0x50, priority & 0xff, ...ttl, 0x40, ...uint(failures)]
  return Buffer.from([0x00, 0x53, Section.header, 0xc0, fields.length + 1, 5, ...fields])
}

/** Encodes a section with a string or binary. */
function encodeBody(body: Buffer, isText: boolean): readonly Buffer[] {
  const head = Buffer.from([0x00, 0x53, isText ? Section.value : Section.data, 0, 0, 0, 0, 0])
  head[3] = isText ? 0xb1 : 0xb0
  head.writeUInt32BE(body.length, 4)
  return [head, body]
}

function encodeForeign(
  message: ReceivedMessage,
  { address, isTopic }: Destination
): readonly Buffer[] {
  const body = plainBody(message)
  const { messageId, bornTimestamp, tag } = message
  const group = groupOf(message)
  const isText = isUtf8(body)
  const encoded = messages.encode({
    message_annotations: {
      'x-opt-jms-msg-type': types.wrap_byte(isText ? 5 : 3),
      'x-opt-jms-dest': types.wrap_byte(isTopic ? 1 : 0)
    },
    message_id: messageId,
    to: address,
    ...(tag === null ? {} : { subject: tag }),
    creation_time: bornTimestamp,
    ...(group === null ? {} : { group_id: group }),
    application_properties: foreignProperties(message),
    body: isText ? '' : messages.data_section(Buffer.alloc(0))
  })
  const kept = partsOf(encoded).filter(({ code }) => code !== Section.header && code < Section.data)
  return [
    ...kept.map(({ start, end }) => encoded.subarray(start, end)),
    ...encodeBody(body, isText)
  ]
}

/** Returns the properties that a RocketMQ producer's message has for consumers, with its keys. */
function foreignProperties({ properties }: ReceivedMessage): Record<string, string> {
  const isShown = (name: string): boolean =>
    name === MessageProperty.KEYS || !RESERVED_PROPERTIES.has(name)
  return Object.fromEntries([...properties].filter(([name]) => isShown(name)))
}

/**
 * Values that were looked up, because the selectors of many consumers inspect a buffered message.
 * All of its decoded properties could take many times the size that is counted for it.
 */
const cachedValues = new WeakMap<ReceivedMessage, Map<string, Value>>()
const CACHED_VALUES_MAX = 64

/** Returns a lookup of the headers and properties that selectors can refer to. */
export function lookupOf(message: ReceivedMessage): Lookup {
  const values = cachedValues.get(message) ?? new Map<string, Value>()
  if (values.size === 0) cachedValues.set(message, values)
  let lookup: Lookup | null = null
  return name => {
    const cached = values.get(name)
    if (cached !== undefined) return cached
    let value: Value
    try {
      lookup ??= readLookup(message, sectionsOf(message))
      value = lookup(name)
    } catch {
      // Any RocketMQ producer can store sections that are malformed. An exception would stop the
      // gateway at each delivery, so selectors see the message as that of such a producer.
      lookup = readLookup(message, null)
      value = lookup(name)
    }
    if (values.size < CACHED_VALUES_MAX) values.set(name, value)
    return value
  }
}

/** JMS headers. `field` returns a field of the message's properties section. */
const HEADERS: Readonly<
  Record<string, (message: ReceivedMessage, field: (at: number) => unknown) => unknown>
> = {
  JMSMessageID: ({ messageId }, field) => field(0) ?? messageId,
  JMSCorrelationID: (_, field) => field(5),
  JMSType: ({ tag }, field) => field(3) ?? tag,
  JMSPriority: priorityOf,
  JMSTimestamp: ({ bornTimestamp }, field) => Number(field(9) ?? bornTimestamp),
  JMSDeliveryMode: ({ properties }) =>
    properties.get(Name.durable) === 'false' ? 'NON_PERSISTENT' : 'PERSISTENT',
  JMSXGroupID: (message, field) => field(GROUP_AT) ?? groupOf(message),
  JMSXGroupSeq: (_, field) => field(11)
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : []
}

function readLookup(message: ReceivedMessage, sections: Buffer | null): Lookup {
  const bytes = sections ?? Buffer.alloc(0)
  const parts = partsOf(bytes)
  const find = (section: Section): Typed | undefined => {
    const part = parts.find(({ code }) => code === section)
    return part === undefined ? undefined : decode(bytes, part)
  }
  const own = find(Section.applicationProperties)
  const values =
    sections === null
      ? foreignProperties(message)
      : ((own === undefined ? {} : types.unwrap(own)) as Record<string, unknown>)
  // Few selectors refer to headers.
  let fields: readonly unknown[] | null = null
  const field = (at: number): unknown => {
    fields ??= listOf(find(Section.properties)?.value)
    return fields[at] === undefined ? undefined : types.unwrap(fields[at])
  }
  return name => {
    const value = Object.hasOwn(HEADERS, name)
      ? HEADERS[name]!(message, field)
      : Object.hasOwn(values, name)
        ? values[name]
        : null
    if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean')
      return value
    if (typeof value === 'bigint') return Number(value)
    return value === null || value === undefined ? null : String(value)
  }
}
