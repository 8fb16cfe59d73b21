import { badArgument, ClientError, wrapError } from '../errors.ts'
import { encodeJson } from '../message/json.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { checkTopic } from '../options.ts'
import { checkedBy, type StandardSchema } from './standardSchema.ts'

/** A topic whose messages are JSON of one type. `Input` is sent, `Output` is received. */
export interface Topic<Input = unknown, Output = Input> {
  readonly name: string
  /** Checks values when they are sent and when they are received; null for no checks. */
  readonly schema: StandardSchema<Input, Output> | null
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
 * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid name.
 *
 * @example
 * ```ts
 * const Orders = topic<Order>('Orders')
 * ```
 */
export function topic<Value>(name: string): Topic<Value>
/**
 * Declares a topic whose values are validated by a schema from any library that implements Standard
 * Schema. The value is sent unchanged; the consumer receives the schema's output.
 *
 * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid name or schema.
 *
 * @example
 * ```ts
 * const Orders = topic('Orders', z.object({ id: z.number() }))
 * ```
 */
export function topic<Input, Output>(
  name: string,
  schema: StandardSchema<Input, Output>
): Topic<Input, Output>
export function topic(name: string, schema?: StandardSchema): Topic {
  checkTopic(name)
  if (schema !== undefined) checkSchema(schema)
  return { name, schema: schema ?? null }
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
  const checked = checkedBy(schema, value, problems =>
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
    read = checkedBy(schema, JSON.parse(text), problems =>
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
  return checkedBy(schema, value, problems => {
    const text = `the reply does not match the schema passed to request(): ${problems}`
    return new ClientError('MALFORMED_ANSWER', text)
  })
}

/**
 * Returns a message's value, as a promise only if the schema is asynchronous. Throws
 * INVALID_MESSAGE if it is not JSON or does not match.
 */
export function decodeFrom<Output>(
  schema: StandardSchema<unknown, Output> | null,
  message: ReceivedMessage
): Output | Promise<Output> {
  const value = message.json()
  if (schema === null) return value as Output
  return checkedBy(schema, value, problems => {
    const text = `the message ${message.messageId} does not match its schema: ${problems}`
    return new ClientError('INVALID_MESSAGE', text)
  })
}
