import {
  ByteRange,
  getBodyRange,
  type JsonObject,
  type JsonValue,
  MessageProperty,
  parseLenientJson,
  popRetryTopics,
  RETRY_PREFIX
} from '../../protocol/index.ts'
import type { ConsumerOffset } from '../../store/index.ts'
import { propertyOf, type StoredMessageView } from '../../store/parts.ts'
import { decodeView, retryDigest } from './sourceTimer.ts'

const firstPopName = Buffer.from(MessageProperty.FIRST_POP_TIME)
const body = new ByteRange()

/** The messages of one queue that a request has popped. */
export interface Batch extends Omit<ConsumerOffset, 'offset'> {
  readonly startOffset: number
  /** Start of the invisible time, ms since 1970. */
  readonly popTime: number
  /** End of the invisible time, ms since 1970. */
  readonly dueMs: number
  /** Log position of its checkpoint. */
  readonly position: number
  readonly left: Set<number>
}

/**
 * Finds the messages that POP consumers had in flight, from the checkpoints and acknowledgements in
 * RocketMQ's log (`PopMessageProcessor`). They would never be redelivered, so their groups are
 * rewound to the first of them.
 *
 * Only an acknowledgement or a retry in the log ends one. Neither the time nor RocketMQ's offset in
 * the revive topic does: a master that rejects writes advances it too (`PopReviveService`).
 */
export class PopsInFlight {
  readonly #batches = new Map<string, Batch>()
  /** Log positions of the retries since the last `dropRetried`, by topic and `retryDigest`. */
  readonly #retries = new Map<string, number>()
  /** The latest store time of a retry, ms since 1970. */
  #retriedMs = 0

  /** The number of retries that `dropRetried` has not processed. */
  get retryCount(): number {
    return this.#retries.size
  }

  /** Remembers a record of a queue if it is the retry of a popped message. */
  seeQueued(topic: string, message: StoredMessageView): void {
    if (!topic.startsWith(RETRY_PREFIX) || propertyOf(message, firstPopName) === null) return
    this.#retries.set(`${topic} ${retryDigest(decodeView(message))}`, message.physicalOffset)
    this.#retriedMs = Math.max(this.#retriedMs, message.storeTimestamp)
  }

  /** Adds a record for a revive topic, whose properties are scanned. Its tag: ck, ack or bAck. */
  add(bytes: Buffer, message: StoredMessageView): void {
    const tags = bytes.toString('latin1', message.tagsStart, message.tagsEnd)
    getBodyRange(bytes, message.at, body)
    let record: JsonValue
    try {
      record = parseLenientJson(bytes.toString('utf8', body.start, body.end))
    } catch {
      return
    }
    if (typeof record !== 'object' || record === null || Array.isArray(record)) return
    const fields = record as JsonObject
    const startOffset = Number(fields['so'])
    const topic = String(fields['t'])
    const group = String(fields['c'])
    const queueId = Number(fields['q'])
    const key = [group, topic, queueId, startOffset, fields['pt']].join('\0')
    const batch = this.#batches.get(key)
    if (tags === 'ck') {
      // After a failed retry, RocketMQ writes the checkpoint again for that one message.
      const left = new Set([...(batch?.left ?? []), ...unackedOffsets(fields, startOffset)])
      const popTime = Number(fields['pt'])
      const dueMs = popTime + Number(fields['it'])
      const position = batch?.position ?? message.physicalOffset
      const merged = { group, topic, queueId, startOffset, popTime, dueMs, position, left }
      if (left.size > 0) this.#batches.set(key, merged)
      return
    }
    if (batch === undefined) return
    const acknowledged = tags === 'ack' ? [fields['ao']] : fields['aol']
    for (const offset of Array.isArray(acknowledged) ? acknowledged : [])
      batch.left.delete(Number(offset))
    if (batch.left.size === 0) this.#batches.delete(key)
  }

  /** Returns the first offset of each queue that is still in flight. */
  first(): ConsumerOffset[] {
    const found = new Map<string, ConsumerOffset>()
    for (const { group, topic, queueId, left } of this.#batches.values()) {
      const key = [group, topic, queueId].join('\0')
      const offset = Math.min(...left, found.get(key)?.offset ?? Number.POSITIVE_INFINITY)
      found.set(key, { group, topic, queueId, offset })
    }
    return [...found.values()]
  }

  /** Returns the batches in flight whose invisible time has ended at `timeMs`. */
  due(timeMs: number): Batch[] {
    return [...this.#batches.values()].filter(({ dueMs }) => dueMs <= timeMs)
  }

  /** Returns the position of the oldest checkpoint in flight; infinite if none is. */
  oldestPosition(): number {
    let oldest = Number.POSITIVE_INFINITY
    for (const { position } of this.#batches.values()) oldest = Math.min(oldest, position)
    return oldest
  }

  /**
   * Drops the due messages that have expired, or have a retry after their checkpoint. `digestOf`
   * resolves to the `retryDigest` of a popped message, or to null if it is unknown.
   */
  async dropRetried(
    minOffsetOf: (batch: Batch) => number,
    digestOf: (batch: Batch, offset: number) => Promise<string | null>
  ): Promise<void> {
    for (const [key, batch] of this.#batches) {
      if (batch.dueMs > this.#retriedMs) continue
      for (const offset of batch.left)
        if (offset < minOffsetOf(batch) || this.#hasRetry(batch, await digestOf(batch, offset)))
          batch.left.delete(offset)
      if (batch.left.size === 0) this.#batches.delete(key)
    }
    this.#retries.clear()
  }

  #hasRetry({ group, topic, position }: Batch, digest: string | null): boolean {
    const topics = topic.startsWith(RETRY_PREFIX) ? [topic] : popRetryTopics(topic, group)
    return topics.some(each => (this.#retries.get(`${each} ${digest}`) ?? -1) > position)
  }
}

/**
 * Returns the unacknowledged offsets. `d` contains each message's distance from the first, and `bm`
 * a bit for each message that was acknowledged before the record was written.
 */
function unackedOffsets(fields: JsonObject, start: number): Set<number> {
  const distances = fields['d']
  const count = Number(fields['n'])
  const bits = Number(fields['bm'] ?? 0)
  const left = new Set<number>()
  for (let i = 0; i < count; i++) {
    const distance = Array.isArray(distances) ? Number(distances[i]) : i
    if ((bits & (1 << i)) === 0) left.add(start + distance)
  }
  return left
}
