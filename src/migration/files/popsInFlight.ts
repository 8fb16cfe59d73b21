import { type JsonObject, type JsonValue, parseLenientJson } from '../../protocol/index.ts'
import type { ConsumerOffset } from '../../store/index.ts'

/**
 * RocketMQ may commit its offset in the revive topic before it has stored the retries. An import
 * therefore redelivers what fell due within this time before the stop, ms.
 */
const REVIVE_LAG_MS = 60_000
const SWEEP_SIZE = 10_000

/** The messages of one queue that a request has popped. */
export interface Batch extends Omit<ConsumerOffset, 'offset'> {
  readonly startOffset: number
  /** Start of the invisible time, ms since 1970. */
  readonly popTime: number
  /** End of the invisible time, ms since 1970. */
  readonly dueMs: number
  /** Infinite unless RocketMQ is known to have processed its checkpoint. */
  readonly revivedMs: number
  /** Log position of its checkpoint. */
  readonly position: number
  readonly left: Set<number>
}

/**
 * Finds the messages that POP consumers had in flight, from the checkpoints and acknowledgements in
 * RocketMQ's log (`PopMessageProcessor`). They would never be redelivered, so their groups are
 * rewound to the first of them.
 */
export class PopsInFlight {
  readonly #batches = new Map<string, Batch>()
  #sweepSize = SWEEP_SIZE

  /**
   * Adds a record of the revive topic, stored at `timeMs`. `isProcessed`: RocketMQ's offset in that
   * topic has passed it. `tags`: ck, ack or bAck.
   */
  add(isProcessed: boolean, tags: string, body: Buffer, timeMs: number, position = 0): void {
    let record: JsonValue
    try {
      record = parseLenientJson(body.toString('utf8'))
    } catch {
      return
    }
    if (typeof record !== 'object' || record === null || Array.isArray(record)) return
    const fields = record as JsonObject
    const start = Number(fields['so'])
    const topic = String(fields['t'])
    const group = String(fields['c'])
    const queueId = Number(fields['q'])
    const key = [group, topic, queueId, start, fields['pt']].join('\0')
    const batch = this.#batches.get(key)
    if (tags === 'ck') {
      // After a failed retry, RocketMQ writes the checkpoint again for that one message.
      const left = new Set([...(batch?.left ?? []), ...unackedOffsets(fields, start)])
      const popTime = Number(fields['pt'])
      const dueMs = popTime + Number(fields['it'])
      const revivedMs = isProcessed
        ? Math.max(timeMs, dueMs) + REVIVE_LAG_MS
        : Number.POSITIVE_INFINITY
      position = batch?.position ?? position
      if (left.size > 0)
        this.#batches.set(key, {
          group,
          topic,
          queueId,
          startOffset: start,
          popTime,
          dueMs,
          revivedMs,
          position,
          left
        })
      if (this.#batches.size >= this.#sweepSize) this.#evictRevived(timeMs)
      return
    }
    if (batch === undefined) return
    const acknowledged = tags === 'ack' ? [fields['ao']] : fields['aol']
    for (const offset of Array.isArray(acknowledged) ? acknowledged : [])
      batch.left.delete(Number(offset))
    if (batch.left.size === 0) this.#batches.delete(key)
  }

  /**
   * Returns the first offset of each queue that is still in flight when the log ends at `timeMs`.
   */
  first(timeMs: number): ConsumerOffset[] {
    this.#evictRevived(timeMs)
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

  /** Drops those messages that are due at `timeMs` and for which `isDone` resolves to true. */
  async dropDue(
    timeMs: number,
    isDone: (batch: Batch, offset: number) => Promise<boolean>
  ): Promise<void> {
    for (const [key, batch] of this.#batches) {
      if (batch.dueMs > timeMs) continue
      for (const offset of batch.left) if (await isDone(batch, offset)) batch.left.delete(offset)
      if (batch.left.size === 0) this.#batches.delete(key)
    }
  }

  /** Drops revived messages: they are in a retry topic. */
  #evictRevived(timeMs: number): void {
    for (const [key, { revivedMs }] of this.#batches)
      if (revivedMs < timeMs) this.#batches.delete(key)
    this.#sweepSize = Math.max(SWEEP_SIZE, this.#batches.size * 2)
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
