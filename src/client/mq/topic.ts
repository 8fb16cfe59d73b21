import { CLEANUP_POLICY, kindConflict, ORDER_BY, TYPE_ATTRIBUTE } from '../../protocol/index.ts'
import { badArgument, ClientError, wrapError } from '../errors.ts'
import { encodeJson } from '../message/json.ts'
import type { Message } from '../message/outgoing.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { checkTopic, integer } from '../options.ts'
import { checkKnown, type Names } from './knownNames.ts'
import { type StandardSchema, validateWith } from './standardSchema.ts'

/**
 * A topic's features. A client creates the topic with them at first use, or rejects an existing one
 * that differs. `priorities`, `orderBy: 'key'` and `compacted` exclude each other.
 */
export interface TopicFeatures {
  /** Number of priority levels, 1 to 64: 10 allows the priorities 0 to 9. */
  readonly priorities?: number
  /** With `key`, consumers handle each `shardingKey` in order. Default `queue`. */
  readonly orderBy?: 'key' | 'queue'
  /**
   * Whether the topic keeps the last value of each key forever. `keys` then selects a message's
   * queue, and consumers are `orderly` by default.
   */
  readonly compacted?: boolean
  /** Number of queues in each broker group, 1 to 64. By default, any number matches. */
  readonly queues?: number
}

const FEATURES: Names<TopicFeatures> = {
  priorities: true,
  orderBy: true,
  compacted: true,
  queues: true
}

/** A topic whose messages are JSON of one type. `Input` is sent, `Output` is received. */
export interface Topic<Input = unknown, Output = Input> {
  readonly name: string
  /** Checks values when they are sent and when they are received; null for no checks. */
  readonly schema: StandardSchema<Input, Output> | null
  /** Absent if the topic is used as it is. */
  readonly features?: TopicFeatures
  /** Only for the compiler; never set. */
  readonly types?: { readonly input: Input; readonly output: Output }
}

/** A topic, or the name of one whose values have any type. */
export type AnyTopic = Topic | string

/** Type of the values that are sent to a topic. */
export type InputOf<T extends AnyTopic> = T extends Topic<infer Input, unknown> ? Input : unknown
/** Type of the values that are received from a topic. */
export type OutputOf<T extends AnyTopic> = T extends Topic<unknown, infer Output> ? Output : unknown

/**
 * Declares a topic whose values have a type but are not validated.
 *
 * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid name or features.
 *
 * @example
 * ```ts
 * const Orders = topic<Order>('Orders')
 * ```
 */
export function topic<Value>(name: string, features?: TopicFeatures): Topic<Value>
/**
 * Declares a topic whose values are validated by a schema from any library that implements Standard
 * Schema. The value is sent unchanged; the consumer receives the schema's output.
 *
 * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid name, schema or features.
 *
 * @example
 * ```ts
 * const Orders = topic('Orders', z.object({ id: z.number() }))
 * const Mails = topic('Mails', z.object({ to: z.string() }), { priorities: 10 })
 * ```
 */
export function topic<Input, Output>(
  name: string,
  schema: StandardSchema<Input, Output>,
  features?: TopicFeatures
): Topic<Input, Output>
export function topic(
  name: string,
  second?: StandardSchema | TopicFeatures,
  third?: TopicFeatures
): Topic {
  checkTopic(name)
  // Some schemas of libraries without Standard Schema are plain objects too.
  const hasSchema = second !== undefined && (third !== undefined || !isFeatures(second))
  const schema = hasSchema ? (second as StandardSchema) : null
  const features = hasSchema ? third : ((second as TopicFeatures | undefined) ?? third)
  if (hasSchema) checkSchema(schema!)
  if (features === undefined) return { name, schema }
  checkFeatures(features)
  return Object.values(features).some(each => each !== undefined)
    ? { name, schema, features: { ...features } }
    : { name, schema }
}

function isFeatures(value: object): boolean {
  if (typeof value !== 'object' || value === null || '~standard' in value) return false
  const isData = (each: unknown): boolean => typeof each !== 'function' && typeof each !== 'object'
  return (
    Object.getPrototypeOf(Object.getPrototypeOf(value) ?? {}) === null &&
    Object.values(value).every(isData)
  )
}

function checkFeatures(features: TopicFeatures): void {
  checkKnown('topic', FEATURES, features)
  const { priorities, queues, orderBy = 'queue', compacted = false } = features
  integer('priorities', priorities, 1, 1)
  integer('queues', queues, 1, 1)
  if (orderBy !== 'key' && orderBy !== 'queue')
    throw badArgument("orderBy must be 'key' or 'queue'")
  if (typeof compacted !== 'boolean') throw badArgument('compacted must be true or false')
  if (priorities !== undefined && (queues ?? priorities) !== priorities)
    throw badArgument('a topic has one queue for each priority: omit queues')
  const attributes = {
    ...(priorities === undefined ? {} : { [TYPE_ATTRIBUTE]: 'PRIORITY' }),
    ...(orderBy === 'key' ? { [ORDER_BY]: 'KEY' } : {}),
    ...(compacted ? { [CLEANUP_POLICY]: 'COMPACTION' } : {})
  }
  const conflict = kindConflict({ topicName: '', attributes })
  if (conflict !== null) throw badArgument(conflict)
}

/** Throws BAD_ARGUMENT for anything but a schema. */
export function checkSchema(schema: StandardSchema): void {
  const standard = (schema as Partial<StandardSchema> | null)?.['~standard']
  if (typeof standard?.validate === 'function') return
  throw badArgument('the schema does not implement Standard Schema, as those of Zod 3.24 do')
}

export function nameOf(anyTopic: AnyTopic): string {
  const name = typeof anyTopic === 'string' ? anyTopic : anyTopic?.name
  checkTopic(name)
  return name
}

export function isDeclaredCompacted(topic: AnyTopic): boolean {
  return typeof topic !== 'string' && topic.features?.compacted === true
}

/**
 * Makes the key of a compacted topic's message select its queue, because a value replaces only
 * those in its own queue. Throws BAD_ARGUMENT if it has no key.
 */
export function withCompactionKey<Options extends Pick<Message, 'keys' | 'shardingKey'>>(
  topic: AnyTopic,
  options: Options
): Options {
  if (!isDeclaredCompacted(topic)) return options
  const key = [options.keys ?? []].flat().join(' ')
  if (key === '')
    throw badArgument(`${nameOf(topic)} keeps the last value of each key: pass the option keys`)
  return { ...options, shardingKey: options.shardingKey ?? key }
}

/** Whether a value is sent to a topic, or is a reply to a request. */
type ValueKind = 'value' | 'reply'

/**
 * Encodes a value for a topic, as a promise only if its schema is asynchronous. Throws BAD_ARGUMENT
 * if the value does not match the schema, before or after the JSON round trip.
 */
export function encodeFor(
  to: AnyTopic,
  value: unknown,
  kind: ValueKind = 'value'
): Buffer | Promise<Buffer> {
  const schema = typeof to === 'string' ? null : to.schema
  if (schema === null) return encodeJson(value)
  const checked = validateWith(schema, value, problems =>
    badArgument(`the ${kind} does not match ${schemaName(to, kind)}: ${problems}`)
  )
  return checked instanceof Promise
    ? checked.then(() => encodeChecked(to, schema, value, kind))
    : encodeChecked(to, schema, value, kind)
}

function schemaName(to: AnyTopic, kind: ValueKind): string {
  return `the ${kind === 'value' ? 'topic' : 'schema of replies to'} ${nameOf(to)}`
}

function encodeChecked(
  to: AnyTopic,
  schema: StandardSchema,
  value: unknown,
  kind: ValueKind
): Buffer | Promise<Buffer> {
  let read: unknown
  const bytes = encodeJson(value, text => {
    read = validateWith(schema, JSON.parse(text), problems =>
      badArgument(
        `the ${kind} matches ${schemaName(to, kind)}, but not after JSON encoding: ${problems}. Make the schema accept the JSON form: z.coerce.date() instead of z.date()`
      )
    )
  })
  return read instanceof Promise ? read.then(() => bytes) : bytes
}

/** Returns the value of a reply. Rejects with MALFORMED_ANSWER if it does not match the schema. */
export async function decodeReply<Output>(
  schema: StandardSchema<unknown, Output> | null,
  reply: ReceivedMessage
): Promise<Output> {
  let value: unknown
  try {
    value = reply.json()
  } catch (error) {
    throw wrapError('MALFORMED_ANSWER', 'the reply cannot be decoded', error)
  }
  if (schema === null) return value as Output
  return validateWith(schema, value, problems => {
    const text = `the reply does not match the schema passed to request(): ${problems}`
    return new ClientError('MALFORMED_ANSWER', text)
  })
}

/**
 * Returns a message's value, as a promise only if the schema is asynchronous. Throws
 * INVALID_MESSAGE if it is not JSON or does not match.
 */
export function decodeFrom(from: AnyTopic, message: ReceivedMessage): unknown {
  const schema = typeof from === 'string' ? null : from.schema
  const value = message.json()
  if (schema === null) return value
  return validateWith(schema, value, problems => {
    const text = `the message ${message.messageId} does not match its schema: ${problems}`
    return new ClientError('INVALID_MESSAGE', text)
  })
}

/** Like `decodeFrom`, but resolves to null if the message is missing or invalid. */
export async function valueOrNull<T extends AnyTopic>(
  from: T,
  message: ReceivedMessage | null
): Promise<OutputOf<T> | null> {
  const read = async (): Promise<unknown> => message && decodeFrom(from, message)
  return (await read().catch(() => null)) as OutputOf<T> | null
}
