import {
  ByteRange,
  findProperty,
  isCompacted,
  MessageProperty,
  PROPERTIES_BYTES_MAX,
  ResponseCode,
  TOMBSTONE
} from '../../../../protocol/index.ts'
import { hasTombstoneMark, type TopicSettings } from '../../../../store/index.ts'
import type { FairLimit } from '../../../core/limits/index.ts'
import type { MetadataContext } from '../../../metadata/context.ts'
import type { SendStage } from '../../../produce/stages.ts'
import type { NewMessage } from '../../../produce/validation/index.ts'
import { encodePair } from '../../../produce/validation/propertyScan.ts'
import { BUSY, ILLEGAL, type SendRejection } from '../../../produce/validation/rejection.ts'

type Needs = Pick<MetadataContext, 'config' | 'store'>

/**
 * Default of `maxCompactedBytes`, as a fraction of the disk. Messages are relocated only while they
 * occupy at most half of the log.
 */
const DISK_FRACTION = 1 / 3
/** Fraction of the limit by which messages that no checkpoint has counted may exceed it. */
const UNCOUNTED_FRACTION = 1 / 4
const UNCOUNTED_BYTES_MIN = 4 * 1024 * 1024
/** Fraction of its quota from which a topic is reported, and retains only owed tombstones. */
const COMPACTED_WARNING_FRACTION = 0.8
/**
 * Maximum number of pending delayed, timer and transactional values of all topics. Each takes about
 * 150 bytes of memory.
 */
const WAITING_VALUES_MAX = 200_000
/** Bytes reserved in an entry for the headers of a message and of its copy. */
const HEADERS_BYTES = 1_024
const SPACE = 0x20

const KEYS_NAME = Buffer.from(MessageProperty.KEYS)
const TOMBSTONE_PAIR = encodePair(TOMBSTONE, 'true')
/** As RocketMQ's `SendMessageProcessor`. */
const NO_KEY: SendRejection = {
  code: ResponseCode.MESSAGE_ILLEGAL,
  remark: 'Required message key is missing'
}

/** Returns the quota for the latest values of all compacted topics, in bytes. */
export function compactedBytesMax({ config, store }: Needs): number {
  const ofDisk = Math.floor(store.diskUsage.capacityBytes * DISK_FRACTION)
  return config.values.maxCompactedBytes || Math.min(ofDisk, Number.MAX_SAFE_INTEGER)
}

/** Returns the bytes by which a topic can grow before it is reported; negative once it is. */
export function compactedBytesFree(broker: Needs, topic: string): number {
  const { usage } = broker.store.tables.compacted
  return (
    (COMPACTED_WARNING_FRACTION * compactedBytesMax(broker) - usage.of(topic) - usage.total) / 2
  )
}

/** Checks messages for compacted topics. */
export class CompactedSends implements SendStage {
  readonly seesFailedMessages = true
  readonly #broker: Needs
  readonly #limit: FairLimit
  readonly #waiting: FairLimit
  readonly #key = new ByteRange()

  constructor(broker: Needs & Pick<MetadataContext, 'limits'>) {
    this.#broker = broker
    this.#limit = broker.limits.add({
      name: 'maxCompactedBytes',
      ownedBy: 'topic',
      usage: () => broker.store.tables.compacted.usage,
      max: () => compactedBytesMax(broker)
    })
    this.#waiting = broker.limits.add({
      name: 'waitingValues',
      memory: { unitBytes: 180, isInValues: true },
      ownedBy: 'topic',
      usage: () => broker.store.tables.waitingValues.counts,
      max: () => WAITING_VALUES_MAX
    })
  }

  appliesTo({ attributes }: TopicSettings): boolean {
    return isCompacted(attributes)
  }

  /** Marks a message without a body as a tombstone. */
  prepare(message: NewMessage, { topicName: topic }: TopicSettings): SendRejection | null {
    const { properties, bodyBytes } = message
    const { store } = this.#broker
    const { bytes, length } = properties
    const key = this.#key
    if (!findProperty(bytes, 0, length, KEYS_NAME, key)) return NO_KEY
    while (key.start < key.end && bytes[key.start]! <= SPACE) key.start++
    if (key.start === key.end) return NO_KEY
    const isMarked = hasTombstoneMark(bytes, 0, length)
    if (bodyBytes === 0 && !isMarked && !properties.append(TOMBSTONE_PAIR)) return ILLEGAL
    const size = bodyBytes + properties.length
    // Its copy must also fit into an entry, or it would pin its segment forever. Names and offsets
    // of light message queues are added later.
    const sizeMax = properties.dispatch === '' ? size : bodyBytes + PROPERTIES_BYTES_MAX
    if (sizeMax + HEADERS_BYTES > store.appendBytesMax) return ILLEGAL
    const { isBehind, unwrittenBytes, usage } = store.tables.compacted
    const limit = this.#limit
    if (isBehind) return BUSY
    if (isMarked || bodyBytes === 0) return null
    if (message.isDeferred && !this.#waiting.admits(topic))
      return {
        code: ResponseCode.SERVICE_NOT_AVAILABLE,
        remark: this.#waiting.reason(
          `topic[${topic}] has too many delayed or transactional values: send this one when others were delivered`
        )
      }
    if (!limit.admits(topic, size))
      return {
        code: ResponseCode.SERVICE_NOT_AVAILABLE,
        remark: `topic[${topic}] has exhausted its quota: it keeps ${usage.of(topic)} bytes, all compacted topics ${usage.total}, and a topic may keep no more than is left of maxCompactedBytes=${limit.max}. Delete keys, or raise the limit`
      }
    return unwrittenBytes > Math.max(UNCOUNTED_BYTES_MIN, limit.max * UNCOUNTED_FRACTION)
      ? BUSY
      : null
  }
}
