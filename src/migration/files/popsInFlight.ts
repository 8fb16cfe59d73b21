import { type JsonObject, type JsonValue, parseLenientJson } from '../../protocol/index.ts'
import type { ConsumerOffset } from '../../store/index.ts'

/** The group with which RocketMQ consumes its revive topic. */
export const REVIVE_GROUP = 'CID_RMQ_SYS_REVIVE_GROUP'

/**
 * RocketMQ revives messages a few seconds after their checkpoint has reached the revive topic. One
 * revived just before the stop may be redelivered.
 */
const REVIVE_LAG_MS = 60_000
const SWEEP_SIZE = 10_000

/**
 * A record is `waiting` while RocketMQ is known not to have processed it, else `due`. A `repeated`
 * one is due, and was added while it waited.
 */
export type PopStage = 'waiting' | 'due' | 'repeated'

interface Batch extends Omit<ConsumerOffset, 'offset'> {
  /** Infinite while its checkpoint waits: the timer wheel or the revival may be behind. */
  revivedMs: number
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

  /** Adds a record of the revive topic, stored at `timeMs`. `tags`: ck, ack or bAck. */
  add(stage: PopStage, tags: string, body: Buffer, timeMs: number, position = 0): void {
    if (stage === 'repeated' && tags !== 'ck') return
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
      const left = unackedOffsets(fields, start)
      const dueMs = Math.max(timeMs, Number(fields['pt']) + Number(fields['it']))
      const revivedMs = stage === 'waiting' ? Number.POSITIVE_INFINITY : dueMs + REVIVE_LAG_MS
      if (stage === 'repeated') {
        if (batch !== undefined) batch.revivedMs = revivedMs
      } else if (left.size > 0)
        this.#batches.set(key, { group, topic, queueId, revivedMs, position, left })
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
    return this.#firstOf(this.#batches.values())
  }

  /** Returns the same of the messages that `first` considers revived at `timeMs`. */
  overdue(timeMs: number): ConsumerOffset[] {
    return this.#firstOf([...this.#batches.values()].filter(({ revivedMs }) => revivedMs < timeMs))
  }

  /** Returns the position of the oldest checkpoint in flight at `timeMs`; infinite if none is. */
  oldestPosition(timeMs: number): number {
    this.#evictRevived(timeMs)
    let oldest = Number.POSITIVE_INFINITY
    for (const { position } of this.#batches.values()) oldest = Math.min(oldest, position)
    return oldest
  }

  #firstOf(batches: Iterable<Batch>): ConsumerOffset[] {
    const found = new Map<string, ConsumerOffset>()
    for (const { group, topic, queueId, left } of batches) {
      const key = [group, topic, queueId].join('\0')
      const offset = Math.min(...left, found.get(key)?.offset ?? Number.POSITIVE_INFINITY)
      found.set(key, { group, topic, queueId, offset })
    }
    return [...found.values()]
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
