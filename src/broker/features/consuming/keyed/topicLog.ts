import {
  ByteRange,
  findProperty,
  getPropertiesRange,
  orderKeyOf,
  ordersKeylessByQueue
} from '../../../../protocol/index.ts'
import {
  PRELOAD_MESSAGES,
  type QueueUnit,
  RETRY_QUEUE_ID,
  type Store
} from '../../../../store/index.ts'
import { shortName } from '../../../core/shortName.ts'

/** Maximum bytes of messages in a slice. */
const SLICE_BYTES = 4_194_304

/** The queues of one topic. */
export interface TopicLog {
  /** Returns all queues that ever had a message. */
  queueIds(): readonly number[]
  minOffset(queueId: number): number
  maxOffset(queueId: number): number
  /** Returns the number of messages from this offset on. */
  count(queueId: number, from: number): number
  /** Returns the offset itself, or the end of the gap that contains it. */
  resolve(queueId: number, offset: number): number
  /** Returns a position after all messages of the queues, and not after any future one. */
  endPosition(): number
  /** As `Lookups.units`. */
  units(queueId: number, offset: number, max: number): Promise<readonly QueueUnit[]>
  /**
   * Resolves to a view that is valid in this event loop tick, or to null if the message was deleted
   * or is hidden. Rejects if it cannot be read now.
   */
  message(position: number): Promise<Buffer | null>
  /**
   * Returns what `message` would, if that is a message in memory; otherwise null. The view is valid
   * only until the caller returns or awaits.
   */
  peek?(position: number): Buffer | null
  /** Retains a message like `Lookups.retain`. Without it, messages are copied. */
  retain?(message: Buffer): Buffer
  /** As `Lookups.preload`. */
  preload?(positions: readonly number[]): Promise<void>
  /** Returns whether the queue is the key of a message that has none. */
  ordersKeyless(): boolean
  /** Renews the time that `message` may wait for tiered storage. */
  beginRound?(): void
}

/** Queue offsets by queue id. A missing queue counts as 0. */
export type Offsets = Map<number, number>

/** Consecutive messages of a topic, in log order. */
export interface Slice {
  readonly messages: readonly { readonly position: number; readonly key: string }[]
  /** The slice contains all messages before this position; 0 if it could not be read. */
  readonly end: number
}

/** `group` is the one from which messages may be hidden. */
export function topicLog(store: Store, topic: string, group = ''): TopicLog {
  let wait = store.lookups.bucketWait()
  const isGone = (position: number): boolean =>
    position < store.tables.firstKept(topic) ||
    store.lookups.isDeleted(position) ||
    store.tables.visibility(topic, group).reasonAt(position) !== null
  return {
    beginRound() {
      wait = store.lookups.bucketWait()
    },
    ordersKeyless: () => ordersKeylessByQueue(store.tables.topics.get(topic)?.attributes),
    queueIds: () => store.queues.queueIds(topic),
    minOffset: queueId => store.queues.minOffset(topic, queueId),
    maxOffset: queueId => store.queues.maxOffset(topic, queueId),
    count: (queueId, from) => store.queues.count(topic, queueId, from),
    resolve: (queueId, offset) => store.queues.resolve(topic, queueId, offset),
    endPosition: () => store.lookups.endPosition,
    units: (queueId, offset, max) => store.lookups.units(topic, queueId, offset, max),
    peek: position => (isGone(position) ? null : store.lookups.peekMessage(position)),
    retain: message => store.lookups.retain(message),
    preload: positions => store.lookups.preload(positions),
    async message(position) {
      const stored = await store.lookups.messageAt(position, wait)
      if (isGone(position)) return null
      if (stored !== null) return stored
      throw new Error(`no message can be read at ${position}`)
    }
  }
}

/** Returns the offset of the queue's first message that is not before `offsets`. */
function firstOffset(log: TopicLog, offsets: ReadonlyMap<number, number>, queueId: number): number {
  return log.resolve(queueId, Math.max(offsets.get(queueId) ?? 0, log.minOffset(queueId)))
}

/** Returns each queue's first offset at or after a position, but not below `lows`. */
export async function offsetsAt(
  log: TopicLog,
  position: number,
  lows: ReadonlyMap<number, number>
): Promise<Offsets> {
  const offsets = new Map(lows)
  for (const queueId of log.queueIds()) {
    const first = firstOffset(log, lows, queueId)
    let low = first
    let high = log.maxOffset(queueId)
    while (low < high) {
      // Often no message precedes the position, so check the first unit first.
      const middle = low === first ? low : Math.floor((low + high) / 2)
      const [unit] = await log.units(queueId, middle, 1)
      if (unit === undefined || unit.physicalOffset < position)
        low = log.resolve(queueId, middle) + 1
      else high = middle
    }
    offsets.set(queueId, low)
  }
  return offsets
}

/** Counts the messages from these offsets on. */
export function countFrom(log: TopicLog, offsets: ReadonlyMap<number, number>): number {
  let count = 0
  for (const queueId of log.queueIds()) {
    count += Math.max(0, log.count(queueId, firstOffset(log, offsets, queueId)))
  }
  return count
}

/**
 * Reads about `max` messages before position `until`, and advances `offsets` past them. Rejects if
 * the first one cannot be read.
 */
export async function readSlice(
  log: TopicLog,
  offsets: Offsets,
  until: number,
  max: number
): Promise<Slice> {
  // The end and the ranges must be captured at the same moment.
  let end = Math.min(until, log.endPosition())
  const ranges = log
    .queueIds()
    .map(queueId => {
      const from = firstOffset(log, offsets, queueId)
      return { queueId, from, count: log.count(queueId, from) }
    })
    .filter(({ count }) => count > 0)
  const perQueue = Math.ceil(max / ranges.length)
  const units: { position: number; size: number; queueId: number; offset: number }[] = []
  for (const { queueId, from, count } of ranges) {
    const read = await log.units(queueId, from, Math.min(perQueue, count))
    // The queue's next message may precede those of other queues.
    if (read.length < count) end = Math.min(end, (read.at(-1)?.physicalOffset ?? -1) + 1)
    for (const [i, { physicalOffset: position, size }] of read.entries())
      units.push({ position, size, queueId, offset: from + i })
  }
  units.sort((a, b) => a.position - b.position)
  const messages: { position: number; key: string }[] = []
  const ordersKeyless = log.ordersKeyless()
  let bytes = 0
  let preloaded = 0
  for (const [i, { position, size, queueId, offset }] of units.entries()) {
    if (position >= end) break
    if (bytes >= SLICE_BYTES) return { messages, end: position }
    try {
      let stored = log.peek?.(position) ?? null
      if (stored === null && i >= preloaded) {
        preloaded = i + PRELOAD_MESSAGES
        await log.preload?.(units.slice(i, preloaded).map(unit => unit.position))
      }
      stored ??= await log.message(position)
      if (stored !== null)
        messages.push({
          position,
          key: keyOf(propertyOf(stored), ordersKeyless, queueId, position)
        })
    } catch (error) {
      if (bytes === 0) throw error
      return { messages, end: position }
    }
    bytes += size
    offsets.set(queueId, offset + 1)
  }
  return { messages, end }
}

const range = new ByteRange()
const encodedNames = new Map<string, Buffer>()

function encoded(name: string): Buffer {
  if (!encodedNames.has(name)) encodedNames.set(name, Buffer.from(name))
  return encodedNames.get(name)!
}

export function propertyOf(stored: Buffer): (name: string) => string | undefined {
  getPropertiesRange(stored, 0, range)
  const { start, end } = range
  return name =>
    findProperty(stored, start, end, encoded(name), range)
      ? stored.toString('utf8', range.start, range.end)
      : undefined
}

/** Returns the reference to a message of a retry topic. Its position serves as its offset. */
export function retryRef(position: number): { position: number; queueId: number; offset: number } {
  return { position, queueId: RETRY_QUEUE_ID, offset: position }
}

/** Prefix of the key that the messages without a key share in one queue. */
export const QUEUE_KEY_PREFIX = '@queue-'

/**
 * Returns a message's key from its properties. One without any gets its queue's key if `isByQueue`,
 * and otherwise a key of its own.
 */
export function keyOf(
  property: (name: string) => string | undefined,
  isByQueue: boolean,
  queueId: number,
  position: number
): string {
  const key = orderKeyOf(property)
  if (key !== undefined) return shortName(key)
  return isByQueue ? `${QUEUE_KEY_PREFIX}${queueId}` : syntheticKey(position)
}

/** Returns the key that only the message at this position has. */
export function syntheticKey(position: number): string {
  return `@${position}`
}
