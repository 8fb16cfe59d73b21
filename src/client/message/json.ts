import { ByteBlocks, UTF8_BYTES_PER_UNIT } from '../../protocol/index.ts'
import { badArgument, ClientError, wrapError } from '../errors.ts'

/** Body of a message to send: text as UTF-8, bytes as they are, everything else as JSON. */
export type Body = string | Uint8Array | object | number | boolean | null

const SHORT_CHARACTERS_MAX = 4_096

const blocks = new ByteBlocks()

/** Returns the bytes of a body. Throws BAD_ARGUMENT if it cannot be written as JSON. */
export function encodeBody(body: Body): Buffer {
  if (typeof body === 'string') return encodeText(body)
  if (Buffer.isBuffer(body)) return body
  if (ArrayBuffer.isView(body)) return Buffer.from(body.buffer, body.byteOffset, body.byteLength)
  return body instanceof ArrayBuffer ? Buffer.from(body) : encodeJson(body)
}

/**
 * Encodes a value as JSON, even if it is a string. Throws BAD_ARGUMENT if JSON cannot represent it
 * or a part of it. `changed` is called with the JSON text if the value may not survive the round
 * trip.
 */
export function encodeJson(value: unknown, changed?: (text: string) => void): Buffer {
  let text: string | undefined
  let isPlain: boolean
  try {
    text = JSON.stringify(value)
    isPlain = isPlainJson(value, '')
  } catch (error) {
    if (error instanceof ClientError) throw error
    throw wrapError('BAD_ARGUMENT', 'the body cannot be written as JSON', error)
  }
  if (text === undefined)
    throw badArgument(`the body is ${describe(value)}, which JSON cannot represent`)
  if (!isPlain) changed?.(text)
  return encodeText(text)
}

/**
 * Whether a value survives a JSON round trip. Throws BAD_ARGUMENT for bytes, a Map or a Set, whose
 * contents JSON would lose. `name` is the name of its property.
 */
function isPlainJson(value: unknown, name: string): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true
  if (typeof value === 'number') return Number.isFinite(value)
  if (typeof value !== 'object') return false
  let isPlain = true
  if (Array.isArray(value)) {
    for (const item of value) if (!isPlainJson(item, name)) isPlain = false
    return isPlain
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) {
    isPlain = false
    checkConvertible(value, name)
    // A Date, for example.
    if ('toJSON' in value) return false
  }
  for (const key in value) {
    if (!isPlainJson((value as Record<string, unknown>)[key], key)) isPlain = false
  }
  return isPlain
}

function checkConvertible(value: object, name: string): void {
  // Avoid `instanceof`, because test runners have their own classes.
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1)
  const isBytes = ArrayBuffer.isView(value) || kind === 'ArrayBuffer'
  if (!isBytes && ((kind !== 'Map' && kind !== 'Set') || 'toJSON' in value)) return
  const advice = isBytes
    ? "send a string, such as buffer.toString('base64')"
    : `send ${kind === 'Map' ? 'Object.fromEntries(map)' : '[...set]'}`
  const location = name === '' ? 'the value' : `"${name}"`
  throw badArgument(`${location} is a ${kind}, which does not survive JSON: ${advice}`)
}

function encodeText(text: string): Buffer {
  if (text.length > SHORT_CHARACTERS_MAX) return Buffer.from(text, 'utf8')
  blocks.reserve(text.length * UTF8_BYTES_PER_UNIT)
  return blocks.take(blocks.at + blocks.bytes.write(text, blocks.at))
}

function describe(value: unknown): string {
  return value === undefined ? 'undefined' : `a ${typeof value}`
}

/**
 * The `json()` method of received messages. It is an own property, so that copies of a message keep
 * it.
 */
export function jsonOf(this: { readonly body: Buffer; readonly messageId: string }): unknown {
  try {
    return JSON.parse(this.body.toString())
  } catch (error) {
    throw wrapError('INVALID_MESSAGE', `the message ${this.messageId} is not JSON`, error)
  }
}
