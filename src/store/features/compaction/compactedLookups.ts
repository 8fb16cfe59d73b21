/** Lookups in all topics. In compacted topics, they also find relocated messages. */
import { partitionPointIn } from '../../../platform/index.ts'
import { getQueueId, getQueueOffset, getStoreTimestamp } from '../../../protocol/index.ts'
import type { QueueUnit } from '../../queues/consumeQueue.ts'
import {
  type KeyQuery,
  type KeyQueryResult,
  Lookups,
  type LookupsHost,
  QUERY_BYTES_MAX
} from '../../read/lookups.ts'
import { LastMessages } from './lastMessages.ts'

export class CompactedLookups extends Lookups {
  readonly lastMessages: LastMessages
  protected readonly host: LookupsHost

  constructor(host: LookupsHost) {
    super(host)
    this.host = host
    this.lastMessages = new LastMessages(host)
  }

  /** For a relocated message, returns the position of its copy. */
  override async unit(topic: string, queueId: number, offset: number): Promise<QueueUnit | null> {
    const unit = await super.unit(topic, queueId, offset)
    const { compacted, trim } = this.host.tables
    if (!compacted.has(topic) || (unit?.physicalOffset ?? -1) >= trim.position) return unit
    const [last] = await this.lastMessages.relocated({ topic, queueId }, offset, offset + 1, 1)
    if (last === undefined) return unit
    return { physicalOffset: last.position, size: last.size, tagsCode: last.tags }
  }

  override async isInDisk(topic: string, queueId: number, offset: number): Promise<boolean> {
    if (offset < this.#relocatedEnd(topic, queueId)) return true
    return await super.isInDisk(topic, queueId, offset)
  }

  /** For an offset in a gap, returns the time of the next message. */
  override async storeTimeAt(...args: Parameters<Lookups['storeTimeAt']>): Promise<number> {
    const [topic, queueId, offset] = args
    const end = this.#relocatedEnd(topic, queueId)
    if (offset < 0 || offset >= end) return await super.storeTimeAt(...args)
    const timeMs = await this.#relocatedTime(topic, queueId, offset, end)
    return timeMs ?? (await super.storeTimeAt(topic, queueId, end))
  }

  override async offsetByTime(
    topic: string,
    queueId: number,
    timestamp: number,
    boundary: 'lower' | 'upper' = 'lower'
  ): Promise<number> {
    if (!this.host.tables.compacted.has(topic))
      return await super.offsetByTime(topic, queueId, timestamp, boundary)
    if (boundary === 'upper')
      return Math.max(0, (await this.offsetByTime(topic, queueId, timestamp + 1)) - 1)
    const found = await super.offsetByTime(topic, queueId, timestamp)
    const end = this.#relocatedEnd(topic, queueId)
    if (found > end) return found
    return await partitionPointIn(0, end, async offset => {
      const timeMs = await this.#relocatedTime(topic, queueId, offset, end)
      return timeMs !== null && timeMs < timestamp
    })
  }

  /** Adds last messages that the key index lost when their original position was trimmed. */
  override async query(query: KeyQuery): Promise<KeyQueryResult> {
    const result = await super.query(query)
    const { topic, key, maxMessages, beginTimestamp = 0, endTimestamp = Infinity } = query
    const { messages } = result
    if (!this.host.tables.compacted.has(topic)) return result
    for (const queueId of this.host.readable.queueIds(topic)) {
      const bytes = messages.reduce((sum, { length }) => sum + length, 0)
      if (messages.length >= maxMessages || bytes > QUERY_BYTES_MAX) break
      const last = await this.lastMessages.ofKey(topic, queueId, Buffer.from(key))
      const isSame = (message: Buffer): boolean =>
        getQueueId(message, 0) === queueId && getQueueOffset(message, 0) === last?.offset
      if (last === null || !last.isCopy || messages.some(isSame)) continue
      const message = await this.messageAt(last.position)
      const timeMs = message === null ? Number.NaN : getStoreTimestamp(message, 0)
      if (message === null) result.unreadable += 1
      else if (timeMs >= beginTimestamp && timeMs <= endTimestamp) messages.unshift(message)
    }
    return result
  }

  /**
   * Returns the offset below which a queue has only relocated messages; 0 unless it is compacted.
   */
  #relocatedEnd(topic: string, queueId: number): number {
    const { tables, readable } = this.host
    return tables.compacted.has(topic) ? (readable.find(topic, queueId)?.minOffset ?? 0) : 0
  }

  /**
   * Returns the store time of the first relocated message in [from, to), or null if none can be
   * read.
   */
  async #relocatedTime(
    topic: string,
    queueId: number,
    from: number,
    to: number
  ): Promise<number | null> {
    const [last] = await this.lastMessages.relocated({ topic, queueId }, from, to, 1)
    const stored = last === undefined ? null : await this.messageAt(last.position)
    return stored === null ? null : getStoreTimestamp(stored, 0)
  }
}
