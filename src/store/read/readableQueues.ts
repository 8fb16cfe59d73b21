import { NO_GAPS } from '../../protocol/index.ts'
import type { KeyValueStore } from '../database/keyValueStore.ts'
import { ConsumeQueue, type UnitSpan } from '../queues/consumeQueue.ts'
import type { QueueFiles } from '../queues/queueFiles.ts'
import type { QueueTable } from '../queues/queueTable.ts'
import type { ReadableQueue } from '../queues/readableQueue.ts'
import type { Tables } from '../tables/tables.ts'
import { GappedQueue } from './gappedQueue.ts'
import { QueuePositions } from './queuePositions.ts'

export type { ReadableQueue }

/**
 * A queue whose oldest units are still being built (backfill/backfill.ts). It must not report to
 * readers that their messages were deleted.
 */
class BackfillingQueue implements ReadableQueue {
  readonly queue: ConsumeQueue
  readonly topic: string
  readonly queueId: number

  constructor(queue: ConsumeQueue) {
    this.queue = queue
    this.topic = queue.topic
    this.queueId = queue.queueId
  }

  get minOffset(): number {
    const { lacksFrom, minOffset } = this.queue
    return lacksFrom < 0 ? minOffset : Math.min(lacksFrom, minOffset)
  }

  get builtOffset(): number {
    return this.queue.minOffset
  }

  get maxOffset(): number {
    return this.queue.maxOffset
  }

  get deliveredOffset(): number {
    return this.queue.deliveredOffset
  }

  set deliveredOffset(offset: number) {
    this.queue.deliveredOffset = offset
  }

  get removed(): boolean {
    return this.queue.removed
  }

  spanInMemory(offset: number, into: UnitSpan): boolean {
    return this.queue.spanInMemory(offset, into)
  }
}

export const NOT_INDEXED = 'this member is still indexing older messages'

/** Finds queues of both kinds, and their units. */
export class ReadableQueues extends QueuePositions {
  readonly #queues: QueueTable
  readonly #files: QueueFiles
  readonly #tables: Tables
  readonly #state: KeyValueStore

  constructor(parts: {
    readonly queues: QueueTable
    readonly files: QueueFiles
    readonly tables: Tables
    readonly state: KeyValueStore
  }) {
    super(parts.tables)
    this.#queues = parts.queues
    this.#files = parts.files
    this.#tables = parts.tables
    this.#state = parts.state
  }

  find(topic: string, queueId: number): ReadableQueue | undefined {
    const queue = this.findUnits(topic, queueId)
    const gaps = this.#tables.gaps.of(topic, queueId)
    return queue === undefined || gaps === NO_GAPS ? queue : new GappedQueue(queue, gaps)
  }

  /** As `find`, but by unit numbers instead of offsets (offsetGaps.ts). */
  findUnits(topic: string, queueId: number): ReadableQueue | undefined {
    const { light, tiered, kept } = this.#tables
    if (!light.has(topic)) {
      const queue = this.#queues.find(topic, queueId)
      if (queue === undefined || queue.lacksFrom < 0) return queue
      return tiered.isOn || kept.segments.length > 0 ? new BackfillingQueue(queue) : queue
    }
    return queueId === 0 ? light.readable(topic, this.#state) : undefined
  }

  /** Returns an offset that no queue has passed. Visits all queues. */
  highestOffset(): number {
    const { epochs, gaps, light, topicEpochs } = this.#tables
    let highest = Math.max(epochs.current?.firstOffset ?? 0, topicEpochs.highestOffset())
    for (const { maxOffset } of this.#queues.all()) highest = Math.max(highest, maxOffset)
    for (const { maxOffset } of light.all()) highest = Math.max(highest, maxOffset)
    for (const queue of gaps.queues()) highest = Math.max(highest, this.maxOffset(...queue))
    return highest
  }

  /** Returns the number of messages in the longest queue of any topic. Visits all queues. */
  longestQueue(): number {
    let longest = 0
    for (const { topic, queueId } of this.#queues.all())
      longest = Math.max(longest, this.count(topic, queueId, this.minOffset(topic, queueId)))
    return longest
  }

  /** See `QueueTable`. Light message queues belong to no topic. */
  queueIds(topic: string): number[] {
    return this.#queues.queueIds(topic)
  }

  /** Returns the number of messages in a topic's queues from an offset on; by default, all. */
  countInTopic(topic: string, from = (queueId: number) => this.minOffset(topic, queueId)): number {
    let count = 0
    for (const id of this.queueIds(topic)) count += Math.max(0, this.count(topic, id, from(id)))
    return count
  }

  topics(): string[] {
    return this.#queues.topics()
  }

  spanInCache(queue: ReadableQueue, offset: number, into: UnitSpan): boolean {
    if (queue instanceof GappedQueue)
      return (
        this.spanInCache(queue.units, queue.gaps.unitOf(offset), into) && queue.clip(offset, into)
      )
    if (queue instanceof BackfillingQueue)
      return offset >= queue.builtOffset && this.spanInCache(queue.queue, offset, into)
    return queue instanceof ConsumeQueue && this.#files.spanInCache(queue, offset, into)
  }

  /** Reads units from disk. Returns false if their messages were trimmed from the log. */
  loadSpan(queue: ReadableQueue, offset: number, into: UnitSpan): Promise<boolean> {
    if (queue instanceof GappedQueue)
      return this.loadSpan(queue.units, queue.gaps.unitOf(offset), into).then(
        isFound => isFound && queue.clip(offset, into)
      )
    if (queue instanceof BackfillingQueue)
      return offset >= queue.minOffset && offset < queue.builtOffset
        ? Promise.reject(new Error(NOT_INDEXED))
        : this.loadSpan(queue.queue, offset, into)
    return queue instanceof ConsumeQueue
      ? this.#files.loadSpan(queue, offset, into)
      : queue.loadSpan!(offset, into)
  }

  /** Returns the error for a reader whose unit points to the wrong message. */
  damaged(queue: ReadableQueue, offset: number, what: string): Error {
    if (queue instanceof GappedQueue)
      return this.damaged(queue.units, queue.gaps.unitOf(offset), what)
    if (queue instanceof BackfillingQueue) return this.damaged(queue.queue, offset, what)
    if (queue instanceof ConsumeQueue) return this.#files.damaged(queue, offset, what)
    return new Error(`light queue ${queue.topic}: unit ${offset} ${what}`)
  }
}
