import type { MemoryReservation } from '../../platform/index.ts'
import {
  ByteRange,
  findProperty,
  getPropertiesRange,
  javaHash,
  MessageProperty
} from '../../protocol/index.ts'
import { DeliveryPool } from './deliveryPools.ts'
import { type Lookups, PRELOAD_MESSAGES } from './lookups.ts'
import type { QueuePositions } from './queuePositions.ts'

/** Maximum number of consume queue units that one query examines. */
const SCAN_UNITS_MAX = 1_000_000
/** Number of units that are read at once. */
const WINDOW_UNITS = 4_096
/** Size of the messages from which a query stops, bytes. */
const RESULT_BYTES_MAX = 16 * 1024 * 1024

const TAGS = Buffer.from(MessageProperty.TAGS)

/** A search for the newest messages with a tag. Times are store times in ms, inclusive. */
export interface TagQuery {
  readonly topic: string
  readonly tag: string
  readonly maxMessages: number
  readonly beginTimestamp: number
  readonly endTimestamp: number
  /** Grows with the result, which is truncated if that is denied. */
  readonly memory?: MemoryReservation
}

interface Source {
  readonly lookups: Lookups
  readonly queues: Pick<QueuePositions, 'resolve'> & { queueIds(topic: string): readonly number[] }
}

/**
 * Finds messages by tag, oldest first. Consume queues contain the hash of each tag, so sends need
 * not maintain an index for this. `isComplete` is false if the scan limit left a part of the time
 * range unsearched. Rejects if a queue or message cannot be read.
 */
export async function queryByTag(
  source: Source,
  query: TagQuery,
  scanUnitsMax = SCAN_UNITS_MAX
): Promise<{ messages: Buffer[]; isComplete: boolean }> {
  const queueIds = source.queues.queueIds(query.topic)
  const positions: number[] = []
  let isComplete = true
  for (const queueId of queueIds) {
    const found = await newestOfQueue(source, query, queueId, scanUnitsMax / queueIds.length)
    for (const position of found.positions) positions.push(position)
    isComplete &&= found.isComplete
  }
  const messages: Buffer[] = []
  let bytes = 0
  for (const [at, position] of positions.sort((a, b) => b - a).entries()) {
    if (messages.length === query.maxMessages || bytes >= RESULT_BYTES_MAX) break
    if (at % PRELOAD_MESSAGES === 0)
      await source.lookups.preload(positions.slice(at, at + query.maxMessages - messages.length))
    const message = await source.lookups.messageAt(position)
    if (message === null || tagOf(message) !== query.tag) continue
    bytes += message.length
    if (query.memory?.tryResize(bytes, DeliveryPool.disk) === false) break
    messages.push(message)
  }
  return { messages: messages.reverse(), isComplete }
}

/** Scans a queue backwards for the positions of messages that have the tag's hash. */
async function newestOfQueue(
  { lookups, queues }: Source,
  { topic, tag, maxMessages, beginTimestamp, endTimestamp }: TagQuery,
  queueId: number,
  unitsMax: number
): Promise<{ positions: number[]; isComplete: boolean }> {
  const hash = javaHash(tag)
  const first = await lookups.offsetByTime(topic, queueId, beginTimestamp)
  let end = await lookups.offsetByTime(topic, queueId, endTimestamp + 1)
  const limit = Math.max(first, end - Math.ceil(unitsMax))
  const positions: number[] = []
  // The surplus allows for other tags with the same hash.
  const hasEnough = (): boolean => positions.length >= 2 * maxMessages
  while (end > limit && !hasEnough()) {
    const start = Math.max(limit, end - WINDOW_UNITS)
    for (let at = queues.resolve(topic, queueId, start); at < end; ) {
      const units = await lookups.units(topic, queueId, at, end - at)
      if (units.length === 0) break
      for (const unit of units) if (unit.tagsCode === hash) positions.push(unit.physicalOffset)
      at = queues.resolve(topic, queueId, at + units.length)
    }
    end = start
  }
  const isComplete = end <= first || positions.length >= maxMessages
  return { positions: positions.sort((a, b) => b - a).slice(0, 2 * maxMessages), isComplete }
}

function tagOf(message: Buffer): string | null {
  const range = new ByteRange()
  getPropertiesRange(message, 0, range)
  return findProperty(message, range.start, range.end, TAGS, range)
    ? message.toString('utf8', range.start, range.end)
    : null
}
