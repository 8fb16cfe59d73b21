import {
  ByteRange,
  findProperty,
  getPhysicalOffset,
  getPropertiesRange,
  getQueueId,
  getQueueOffset,
  getStoreTimestamp,
  getTopicRange,
  MessageProperty,
  readLong,
  SystemTopic
} from '../../../protocol/index.ts'

const UNIQUE_KEY = Buffer.from(MessageProperty.UNIQ_KEY)
const REAL_TOPIC = Buffer.from(MessageProperty.REAL_TOPIC)
const REAL_QUEUE = Buffer.from(MessageProperty.REAL_QID)
const DELIVER_TIME = Buffer.from(MessageProperty.TIMER_DELIVER_MS)
/** Reused for all look-ups. */
const range = new ByteRange()
const DIVERTED_TO = new Set<string>([
  SystemTopic.SCHEDULE,
  SystemTopic.TIMER,
  SystemTopic.TRANS_HALF
])

/** A stored message, with the topic and queue that its producer sent it to. */
export interface StoredSend {
  readonly topic: string
  readonly key: string
  /** Queue that the client chose. */
  readonly queueId: number
  readonly queueOffset: number
  readonly physicalOffset: number
  readonly storeTimestamp: number
  readonly isHalf: boolean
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
  getTopicRange(buffer, at, range)
  const storedTopic = buffer.toString('utf8', range.start, range.end)
  const diverted = DIVERTED_TO.has(storedTopic)
  const topic = diverted ? (property(REAL_TOPIC) ?? storedTopic) : storedTopic
  const queueId = diverted ? Number(property(REAL_QUEUE) ?? 0) : getQueueId(buffer, at)
  return {
    topic,
    key,
    queueId,
    queueOffset: getQueueOffset(buffer, at),
    physicalOffset: getPhysicalOffset(buffer, at),
    storeTimestamp: getStoreTimestamp(buffer, at),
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
