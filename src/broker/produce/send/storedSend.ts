import { crc32 } from 'node:zlib'
import {
  BatchReader,
  ByteRange,
  findProperty,
  getBodyCrc,
  getBodyRange,
  getPhysicalOffset,
  getPropertiesRange,
  getQueueId,
  getQueueOffset,
  getStoreTimestamp,
  getTopicRange,
  MessageProperty,
  readLong,
  type SendHeader,
  SystemTopic
} from '../../../protocol/index.ts'
import { FORWARDED_FROM } from '../../metadata/staticTopics/index.ts'

const UNIQUE_KEY = Buffer.from(MessageProperty.UNIQ_KEY)
const FORWARDED = Buffer.from(FORWARDED_FROM)
const REAL_TOPIC = Buffer.from(MessageProperty.REAL_TOPIC)
const REAL_QUEUE = Buffer.from(MessageProperty.REAL_QID)
const DELIVER_TIME = Buffer.from(MessageProperty.TIMER_DELIVER_MS)
/** Reused for all look-ups. */
const range = new ByteRange()
const CRC_MASK = 0x7fffffff
const DIVERTED_TO = new Set<string>([
  SystemTopic.SCHEDULE,
  SystemTopic.TIMER,
  SystemTopic.TRANS_HALF
])

/** Fields that identify a message across the attempts of a send. */
export interface MessageIdentity {
  /** Topic and UNIQ_KEY. */
  readonly name: string
  readonly bodyBytes: number
  readonly bodyCrc: number
  /** Tells apart the sends of one object that another group forwards; null for other messages. */
  readonly forwardedFrom: string | null
}

/** A stored message, with the topic and queue that its producer sent it to. */
export interface StoredSend extends MessageIdentity {
  readonly topic: string
  readonly key: string
  /** Queue that the client chose. */
  readonly queueId: number
  readonly queueOffset: number
  readonly physicalOffset: number
  readonly storeTimestamp: number
  readonly isHalf: boolean
  /** Whether it was stored in its own queue, not as a delayed or half message. */
  readonly isQueued: boolean
  /** Delivery time, ms since 1970; null if the message has none. */
  readonly dueMs: number | null
}

/** Reads a message of the log; null if it has no UNIQ_KEY. */
export function storedSend(bytes: Uint8Array, at: number): StoredSend | null {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const properties = new ByteRange()
  getPropertiesRange(buffer, at, properties)
  const property = (name: Buffer): string | null =>
    findProperty(buffer, properties.start, properties.end, name, range)
      ? buffer.toString('utf8', range.start, range.end)
      : null
  const key = property(UNIQUE_KEY)
  if (key === null) return null
  const keyRange = { start: range.start, end: range.end }
  getTopicRange(buffer, at, range)
  const storedTopic = buffer.toString('utf8', range.start, range.end)
  const diverted = DIVERTED_TO.has(storedTopic)
  const topic = diverted ? (property(REAL_TOPIC) ?? storedTopic) : storedTopic
  const queueId = diverted ? Number(property(REAL_QUEUE) ?? 0) : getQueueId(buffer, at)
  getBodyRange(buffer, at, range)
  const bodyBytes = range.end - range.start
  return {
    name: nameOf(topic, buffer, keyRange),
    topic,
    key,
    queueId,
    bodyBytes,
    bodyCrc: getBodyCrc(buffer, at) & CRC_MASK,
    forwardedFrom: property(FORWARDED),
    queueOffset: getQueueOffset(buffer, at),
    physicalOffset: getPhysicalOffset(buffer, at),
    storeTimestamp: getStoreTimestamp(buffer, at),
    isQueued: !diverted,
    isHalf: storedTopic === SystemTopic.TRANS_HALF,
    dueMs: storedTopic === SystemTopic.TIMER ? dueTime(buffer, properties) : null
  }
}

/**
 * Returns the delivery time. The broker wrote it after the client's properties, so the last value
 * wins.
 */
function dueTime(bytes: Buffer, properties: ByteRange): number | null {
  const value = new ByteRange()
  if (!findProperty(bytes, properties.start, properties.end, DELIVER_TIME, value)) return null
  return readLong(bytes, value.start, value.end - value.start)
}

/** A message of a send request. */
class SentMessage implements MessageIdentity {
  readonly name: string
  readonly forwardedFrom: string | null
  readonly #body: Buffer

  constructor(name: string, forwardedFrom: string | null, body: Buffer) {
    this.name = name
    this.forwardedFrom = forwardedFrom
    this.#body = body
  }

  get bodyBytes(): number {
    return this.#body.length
  }

  /** Computed only if a send of this name is known. */
  get bodyCrc(): number {
    return crc32(this.#body) & CRC_MASK
  }
}

/** Returns the message of a send, or those of a batch; null if one has no UNIQ_KEY. */
export function sentMessages(header: SendHeader, body: Buffer): MessageIdentity[] | null {
  const { topic } = header
  if (!header.batch) {
    const end = header.propertiesAt + header.propertiesBytes
    const sent = sentMessage(topic, header.propertiesSource, header.propertiesAt, end, body)
    return sent === null ? null : [sent]
  }
  const sent: MessageIdentity[] = []
  const reader = new BatchReader(body)
  while (reader.next()) {
    const { propertiesStart, propertiesEnd } = reader
    const one = sentMessage(topic, body, propertiesStart, propertiesEnd, reader.body)
    if (one === null) return null
    sent.push(one)
  }
  return sent.length === 0 ? null : sent
}

function sentMessage(
  topic: string,
  properties: Buffer,
  from: number,
  to: number,
  body: Buffer
): SentMessage | null {
  if (!findProperty(properties, from, to, UNIQUE_KEY, range)) return null
  const name = nameOf(topic, properties, range)
  const forwardedFrom = findProperty(properties, from, to, FORWARDED, range)
    ? properties.toString('utf8', range.start, range.end)
    : null
  return new SentMessage(name, forwardedFrom, body)
}

/** Returns a name whose characters are the key's bytes, so that equal names have equal bytes. */
function nameOf(topic: string, bytes: Buffer, { start, end }: ByteRange): string {
  return `${topic}\0${bytes.toString('latin1', start, end)}`
}
