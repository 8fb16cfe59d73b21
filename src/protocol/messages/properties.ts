/**
 * Message properties on the wire and in the log: `name 01 value 02` for each pair; senders of 4.9
 * omit the last 02. Pairs without a name or a value are ignored; a later pair replaces an earlier
 * one of the same name.
 */
import { names } from '../hot/names.ts'

const NAME_END = 0x01
const PAIR_END = 0x02

/** Longest property block of a stored message, whose length is a signed i16. */
export const PROPERTIES_BYTES_MAX = 32_767

/** Reserved property names (`MessageConst`). */
export const MessageProperty = {
  KEYS: 'KEYS',
  TAGS: 'TAGS',
  UNIQ_KEY: 'UNIQ_KEY',
  WAIT: 'WAIT',
  DELAY: 'DELAY',
  TIMER_DELAY_SEC: 'TIMER_DELAY_SEC',
  TIMER_DELAY_MS: 'TIMER_DELAY_MS',
  TIMER_DELIVER_MS: 'TIMER_DELIVER_MS',
  TIMER_OUT_MS: 'TIMER_OUT_MS',
  TIMER_ENQUEUE_MS: 'TIMER_ENQUEUE_MS',
  TIMER_DEQUEUE_MS: 'TIMER_DEQUEUE_MS',
  TIMER_ROLL_TIMES: 'TIMER_ROLL_TIMES',
  TIMER_DEL_UNIQKEY: 'TIMER_DEL_UNIQKEY',
  REAL_TOPIC: 'REAL_TOPIC',
  REAL_QID: 'REAL_QID',
  TRAN_MSG: 'TRAN_MSG',
  PGROUP: 'PGROUP',
  CHECK_IMMUNITY_TIME_IN_SECONDS: 'CHECK_IMMUNITY_TIME_IN_SECONDS',
  TRANSACTION_CHECK_TIMES: 'TRANSACTION_CHECK_TIMES',
  TRAN_PREPARED_QUEUE_OFFSET: 'TRAN_PREPARED_QUEUE_OFFSET',
  TRANSACTION_ID: '__transactionId__',
  RETRY_TOPIC: 'RETRY_TOPIC',
  ORIGIN_MESSAGE_ID: 'ORIGIN_MESSAGE_ID',
  RECONSUME_TIME: 'RECONSUME_TIME',
  MAX_RECONSUME_TIMES: 'MAX_RECONSUME_TIMES',
  MIN_OFFSET: 'MIN_OFFSET',
  MAX_OFFSET: 'MAX_OFFSET',
  CONSUME_START_TIME: 'CONSUME_START_TIME',
  CLUSTER: 'CLUSTER',
  MSG_REGION: 'MSG_REGION',
  TRACE_ON: 'TRACE_ON',
  INSTANCE_ID: 'INSTANCE_ID',
  MSG_TYPE: 'MSG_TYPE',
  CORRELATION_ID: 'CORRELATION_ID',
  REPLY_TO_CLIENT: 'REPLY_TO_CLIENT',
  TTL: 'TTL',
  PUSH_REPLY_TIME: 'PUSH_REPLY_TIME',
  ARRIVE_TIME: 'ARRIVE_TIME',
  BUYER_ID: 'BUYER_ID',
  TRANSFER_FLAG: 'TRANSFER_FLAG',
  CORRECTION_FLAG: 'CORRECTION_FLAG',
  MQ2_FLAG: 'MQ2_FLAG',
  INNER_MULTI_DISPATCH: 'INNER_MULTI_DISPATCH',
  INNER_MULTI_QUEUE_OFFSET: 'INNER_MULTI_QUEUE_OFFSET',
  POP_CK: 'POP_CK',
  FIRST_POP_TIME: '1ST_POP_TIME',
  /** The group for which a popped message was stored in a retry topic. */
  ORIGIN_GROUP: 'ORIGIN_GROUP',
  SHARDING_KEY: '__SHARDINGKEY',
  /** Since 5.5. */
  PRIORITY: '_SYS_MSG_PRIORITY_',
  LITE_TOPIC: '__LITE_TOPIC',
  INNER_NUM: 'INNER_NUM',
  INNER_BASE: 'INNER_BASE',
  CRC32: '__CRC32#'
} as const

/** Decodes pairs in their order. Drops malformed ones silently, as RocketMQ does. */
export function decodeProperties(
  bytes: Uint8Array,
  start = 0,
  end = bytes.length
): Map<string, string> {
  const properties = new Map<string, string>()
  if (start === end) return properties
  const buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, end)
  const text = buffer.toString(undefined, start, end)
  // Avoiding `split` saves an array and a string for each pair.
  for (let at = 0, nameEnd = -1; at < text.length; ) {
    const found = text.indexOf('\u0002', at)
    const pairEnd = found < 0 ? text.length : found
    if (nameEnd < at) nameEnd = text.indexOf('\u0001', at)
    if (nameEnd < 0) break
    if (nameEnd > at && nameEnd < pairEnd - 1)
      properties.set(text.slice(at, nameEnd), text.slice(nameEnd + 1, pairEnd))
    at = pairEnd + 1
  }
  return properties
}

/**
 * Formats the header field `properties`, with a final separator as 5.x does. Omits empty values.
 */
export function propertiesText(properties: Iterable<readonly [string, string]>): string {
  let text = ''
  for (const [name, value] of properties) if (value !== '') text += `${name}\u0001${value}\u0002`
  return text
}

/** Encodes `propertiesText`. The caller checks PROPERTIES_BYTES_MAX. */
export function encodeProperties(properties: Iterable<readonly [string, string]>): Buffer {
  return Buffer.from(propertiesText(properties))
}

/** Range of a property's value within raw property bytes, filled by `findProperty`. */
export class ByteRange {
  start = 0
  end = 0
}

/**
 * Finds a property in raw bytes without decoding the others; `name` is UTF-8. Returns false if it
 * is missing. The last of duplicate names wins, as in `decodeProperties`.
 */
export function findProperty(
  bytes: Uint8Array,
  start: number,
  end: number,
  name: Uint8Array,
  into: ByteRange
): boolean {
  const nameBytes = name.length
  // A set of the bytes in the name, by their lowest five bits.
  let inName = 1 << NAME_END
  for (let i = 0; i < nameBytes; i++) inName |= 1 << name[i]!
  // Searching backwards ends early, most of all for the properties that the broker appends.
  for (let at = end - nameBytes - 2; at >= start; at--) {
    if ((inName & (1 << bytes[at]!)) === 0) {
      // Skip all positions from which the name would cover this byte.
      at -= nameBytes
      continue
    }
    if (bytes[at + nameBytes] !== NAME_END || (at > start && bytes[at - 1] !== PAIR_END)) continue
    let matched = 0
    while (matched < nameBytes && bytes[at + matched] === name[matched]) matched++
    if (matched < nameBytes) continue
    const valueAt = at + nameBytes + 1
    let pairEnd = valueAt
    while (pairEnd < end && bytes[pairEnd] !== PAIR_END) pairEnd++
    if (pairEnd === valueAt) continue
    into.start = valueAt
    into.end = pairEnd
    return true
  }
  return false
}

const interned = new ByteRange()

/**
 * Returns the value of a property that many messages share, such as a topic, or null if it is
 * missing. A repeated value costs no allocation.
 */
export function internedProperty(
  bytes: Uint8Array,
  start: number,
  end: number,
  name: Uint8Array
): string | null {
  return findProperty(bytes, start, end, name, interned)
    ? names.text(bytes, interned.start, interned.end - interned.start)
    : null
}

/** Finds a few properties in one pass over raw bytes, and decodes only those that are read. */
export class PropertyFinder {
  readonly #names: readonly string[]
  readonly #encoded: readonly Buffer[]
  /** Start and end of each name's value; 0 and 0 if it is missing. */
  readonly #ranges: number[]
  #bytes: Buffer = Buffer.alloc(0)

  constructor(propertyNames: readonly string[]) {
    this.#names = propertyNames
    this.#encoded = propertyNames.map(name => Buffer.from(name))
    this.#ranges = propertyNames.flatMap(() => [0, 0])
  }

  /** Scans encoded properties by the rules of `decodeProperties`, replacing the previous result. */
  scan(bytes: Buffer, start: number, end: number): void {
    const ranges = this.#ranges
    this.#bytes = bytes
    for (let i = 0; i < ranges.length; i++) ranges[i] = 0
    for (let at = start; at < end; ) {
      let nameEnd = at
      while (nameEnd < end && bytes[nameEnd] !== NAME_END && bytes[nameEnd] !== PAIR_END) nameEnd++
      let pairEnd = nameEnd
      while (pairEnd < end && bytes[pairEnd] !== PAIR_END) pairEnd++
      const slot = nameEnd + 1 < pairEnd ? this.#slotOf(at, nameEnd - at) : -1
      if (slot >= 0) {
        ranges[2 * slot] = nameEnd + 1
        ranges[2 * slot + 1] = pairEnd
      }
      at = pairEnd + 1
    }
  }

  #slotOf(at: number, length: number): number {
    const bytes = this.#bytes
    for (let slot = 0; slot < this.#encoded.length; slot++) {
      const name = this.#encoded[slot]!
      if (name.length !== length) continue
      let matched = 0
      while (matched < length && bytes[at + matched] === name[matched]) matched++
      if (matched === length) return slot
    }
    return -1
  }

  /**
   * Returns a value, or undefined if it is missing. Throws a RangeError for a name that was not
   * registered.
   */
  get(name: string): string | undefined {
    const slot = this.#names.indexOf(name)
    if (slot < 0) throw new RangeError(`the property ${name} is not registered`)
    const start = this.#ranges[2 * slot]!
    const end = this.#ranges[2 * slot + 1]!
    if (start === end) return undefined
    const first = this.#bytes[start]!
    return end === start + 1 && first < 0x80
      ? String.fromCharCode(first)
      : this.#bytes.toString('utf8', start, end)
  }
}

/**
 * Computes Java's `String.hashCode` of UTF-8 bytes: over UTF-16 units, 32 bits signed; 0 for an
 * empty range. It is the tags code of consume queues and subscriptions.
 */
export function javaHashOfBytes(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0
  for (let at = start; at < end; at++) {
    const byte = bytes[at]!
    if (byte >= 0x80) {
      return javaHash(
        Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start).toString('utf8')
      )
    }
    hash = (Math.imul(hash, 31) + byte) | 0
  }
  return hash
}

/** Computes Java's `String.hashCode`. */
export function javaHash(text: string): number {
  let hash = 0
  for (let i = 0; i < text.length; i++) hash = (Math.imul(hash, 31) + text.charCodeAt(i)) | 0
  return hash
}

/** Property with the MQTT topic, named as by apache/rocketmq-mqtt (`Constants`). */
export const ORIGIN_MQTT_TOPIC = 'originMqttTopic'

/** Property in which RocketMQ's Go client stores the key of `WithShardingKey`. */
const GO_SHARDING_KEY = 'SHARDING_KEY'

/**
 * Returns the key that orders a message: its message group, else its MQTT topic, else undefined.
 */
export function orderKeyOf(property: (name: string) => string | undefined): string | undefined {
  return (
    property(MessageProperty.SHARDING_KEY) ||
    property(GO_SHARDING_KEY) ||
    property(ORIGIN_MQTT_TOPIC) ||
    undefined
  )
}
