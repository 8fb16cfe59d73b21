/**
 * Messages awaiting delivery, from all topics, share a few internal topics. They are indexed by
 * their origin too, so that one topic's keys neither crowd out nor reveal those of another.
 */
import {
  ByteRange,
  findProperty,
  HOLDING_TOPICS,
  MessageProperty,
  RETRY_PREFIX
} from '../../protocol/index.ts'
import type { StoredMessageView } from '../storedMessageView.ts'
import { topicSeed } from './keyHash.ts'

const REAL_TOPIC = Buffer.from(MessageProperty.REAL_TOPIC)
const RETRY_TOPIC = Buffer.from(MessageProperty.RETRY_TOPIC)
const RETRY = Buffer.from(RETRY_PREFIX)
const NAMES = HOLDING_TOPICS.map(topic => Buffer.from(topic))
const SEEDS = NAMES.map(name => topicSeed(name))
const range = new ByteRange()

/**
 * Returns the topic to which a message awaiting delivery was sent, as a view of its bytes; for a
 * retry, the topic of the failed message. Returns null for other messages. `seed` is that of its
 * stored topic.
 */
export function originOf(message: StoredMessageView, seed: number): Uint8Array | null {
  const at = SEEDS.indexOf(seed)
  if (at < 0) return null
  const { bytes, propertiesStart: start, propertiesEnd: end } = message
  // A client can choose a topic name with the same seed.
  if (NAMES[at]!.compare(bytes, message.topicStart, message.topicEnd) !== 0) return null
  if (!findProperty(bytes, start, end, REAL_TOPIC, range)) return null
  if (RETRY.every((byte, i) => bytes[range.start + i] === byte))
    findProperty(bytes, start, end, RETRY_TOPIC, range)
  return bytes.subarray(range.start, range.end)
}
