/**
 * Builds the units of the messages before the log's start, on a member whose state came from a
 * snapshot or a restore. It reads the bucket and the files of moved messages, newest first, and
 * prepends the units to the queues. The bucket's keys go into the key index. Until then, reads of
 * those units fail with a retriable error (R-H7).
 *
 *    start ────────── unindexed.before ──────────────────────────▶ log
 *          to be read      ◀── moves      in the queues
 */
import { endOfTick } from '../../platform/index.ts'
import type { Checkpoints } from '../checkpoint/checkpoint.ts'
import type { StoreContext } from '../context.ts'
import type { KeyValueChange } from '../database/keyValueStore.ts'
import { encodeNumber } from '../database/tablesCodec.ts'
import type { KeySink } from '../keys/keySink.ts'
import { salvagedAfter } from '../metadata/salvaged.ts'
import type { ConsumeQueue } from '../queues/consumeQueue.ts'
import type { Lookups } from '../read/lookups.ts'
import type { WholeLogHost } from '../read/wholeLog.ts'
import { RetryingTask } from '../retryingTask.ts'
import { isMarkersTopic } from '../storedMessageView.ts'
import { levelDelayMs, SCHEDULE_TOPIC } from '../tagsCode.ts'
import { writtenOff, writtenOffBefore } from '../values/writtenOff.ts'
import { movedRangeBefore, type OlderMessage, type OlderRange } from './olderMessages.ts'
import { prependUnits, Units } from './prependUnits.ts'

/** Units of a gap that are written at once. */
const GAP_UNITS_MAX = 500_000
/** Stands for position 0, which would mean that indexing is complete. No message starts there. */
const AT_START = 1

export interface BackfillHost extends StoreContext, Pick<WholeLogHost, 'unindexed'> {
  readonly checkpoints: Checkpoints
  readonly lookups: Lookups
}

interface Bucket {
  rangeBefore(before: number): OlderRange | null
}

/** The units that one range adds to each queue. */
type Found = Map<ConsumeQueue, Units>

export class Backfill {
  readonly #host: BackfillHost
  readonly #bucket: Bucket | null
  readonly #task: RetryingTask
  #hasBegun = false
  #isStopped = false

  /** `bucket`: null if this member has none. */
  constructor(host: BackfillHost, bucket: Bucket | null) {
    this.#host = host
    this.#bucket = bucket
    this.#task = new RetryingTask(host, 'Indexing of older messages', () => this.#step())
  }

  /** The reason why the last step failed; null if it did not. */
  get problem(): string | null {
    return this.#task.problem
  }

  start(): void {
    if (!this.#isStopped && this.#host.unindexed.before > 0) this.#task.start()
  }

  /** Resolves when the queues are complete, or when the backfill has to wait. For offline tools. */
  run(): Promise<void> {
    return this.#task.drain()
  }

  /** Resolves when it no longer uses the store. */
  stop(): Promise<void> {
    this.#isStopped = true
    return this.#task.stop()
  }

  /** Resolves as the step of a `RetryingTask`. */
  async #step(): Promise<boolean | null> {
    const { tables, unindexed, machine, checkpoints, index, logger } = this.#host
    const { before } = unindexed
    if (before === 0) return null
    // Only the trim's entry shows that the tables have the decision about everything before it.
    if (machine.isReplaying || tables.trim.position < before) return false
    if (tables.tiered.isOn && this.#bucket === null) return false
    if (before === AT_START) return await this.#finish()
    // Messages are moved only while tiered storage is off, so those in the bucket are newer.
    const range = this.#bucket?.rangeBefore(before) ?? (await movedRangeBefore(this.#host, before))
    if (range === null) return await this.#finish()
    if (!this.#hasBegun) logger.info('Indexing the messages before the log', { position: before })
    this.#hasBegun = true
    const found: Found = new Map()
    const read = (keys?: KeySink, awaitCapacity?: () => Promise<void>): Promise<void> =>
      range.read(
        message => this.#add(message, range, found, keys),
        () => this.#pause().then(awaitCapacity)
      )
    await (range.isStored ? index.addOlder(read) : read())
    await checkpoints.amend(changes => this.#prependAll(found, range, changes))
    // After a crash, the keys of all steps since the last checkpoint would be added again.
    if (range.isStored) await checkpoints.sync()
    return true
  }

  #add(message: OlderMessage, range: OlderRange, found: Found, keys?: KeySink): void {
    const { queues, tables, delayLevelsMs } = this.#host
    const { topic, queueId, physicalOffset } = message
    if (keys && isMarkersTopic(topic)) message.addKeys?.(keys)
    const queue = queues.findByBytes(topic, 0, topic.length, queueId)
    if (queue === null || queue.lacksFrom < 0) return
    if (physicalOffset < this.#startOf(queue, range)) return
    if (keys) message.addKeys?.(keys)
    const unit = tables.gaps.of(queue.topic, queueId).unitOf(message.queueOffset)
    // An interrupted step may have written the units already.
    if (unit >= queue.minOffset) return
    let units = found.get(queue) ?? new Units(unit)
    if (units.end < unit) {
      const lost = writtenOffBefore(tables, physicalOffset)
      const isLost = lost !== undefined && lost.to > units.lastPosition
      const gap = isLost ? lost.from : salvagedAfter(tables, units.lastPosition)
      while (gap >= 0 && gap < physicalOffset && units.end < unit) units.add(gap, 0, 0)
    }
    if (units.end !== unit) {
      assertMayLack(range, queue, units.end)
      units = new Units(unit)
    }
    found.set(queue, units)
    const tagsCode =
      queue.topic === SCHEDULE_TOPIC
        ? message.storeTimestamp + levelDelayMs(queueId, delayLevelsMs)
        : message.tagsHash
    units.add(physicalOffset, message.size, tagsCode)
  }

  /** Returns the position before which messages are deleted, or belong to a deleted topic. */
  #startOf({ topic, queueId }: ConsumeQueue, { isStored }: OlderRange): number {
    const { tables } = this.#host
    const createdAt = isStored ? 0 : tables.topicEpochs.startOf(topic)
    const storedAt = tables.tiered.topicStartPosition(topic)
    return Math.max(tables.firstKept(topic, queueId), createdAt, storedAt)
  }

  async #prependAll(found: Found, range: OlderRange, changes: KeyValueChange[]): Promise<void> {
    const { unindexed } = this.#host
    let isComplete = true
    for (const [queue, units] of found) {
      this.#throwIfStopped()
      // The trimmer does not return to a queue, so no unit may be added before a start that has
      // risen meanwhile. The next step reads the range again.
      const isNeeded = (): boolean =>
        !queue.removed && units.firstPosition >= this.#startOf(queue, range)
      await this.#prepend(queue, units, range, changes, isNeeded)
      isComplete &&= isNeeded()
    }
    if (!isComplete) return
    unindexed.before = Math.max(AT_START, range.first)
    changes.push(encodeNumber('unindexed', unindexed.before))
  }

  async #prepend(
    queue: ConsumeQueue,
    units: Units,
    range: OlderRange,
    changes: KeyValueChange[],
    isNeeded: () => boolean
  ): Promise<void> {
    const position = units.end < queue.minOffset ? await this.#lostAt(queue, units, range) : -1
    while (isNeeded() && units.end < queue.minOffset) {
      if (position < 0) {
        assertMayLack(range, queue, units.end)
        this.#complete(queue)
        return
      }
      const lost = new Units(Math.max(units.end, queue.minOffset - GAP_UNITS_MAX))
      while (lost.end < queue.minOffset) lost.add(position, 0, 0)
      await prependUnits(this.#host, queue, lost, changes, isNeeded)
    }
    await prependUnits(this.#host, queue, units, changes, isNeeded)
  }

  /**
   * Resolves to the start of a write-off, or of a gap in tiered storage, between these units and
   * the queue's first one; -1 if there is none.
   */
  async #lostAt(queue: ConsumeQueue, { lastPosition }: Units, range: OlderRange): Promise<number> {
    const { tables, lookups } = this.#host
    const { tiered, kept } = tables
    const next = await lookups.unitOf(queue, queue.minOffset)
    const from = range.isStored ? range.end : (kept.segments.at(-1)?.end ?? range.end)
    const starts = [
      tiered.isOn ? tiered.gapFrom(from) : -1,
      salvagedAfter(tables, lastPosition),
      writtenOff(tables).ranges.find(lost => lost.from > lastPosition)?.from ?? -1
    ].filter(start => start >= 0 && start <= (next?.physicalOffset ?? start))
    return starts.length === 0 ? -1 : Math.min(...starts)
  }

  #complete(queue: ConsumeQueue): void {
    if (queue.lacksFrom >= 0) this.#host.machine.markDirty(queue)
    queue.lacksFrom = -1
  }

  async #finish(): Promise<null> {
    const { queues, checkpoints, unindexed, logger } = this.#host
    await checkpoints.amend(async changes => {
      for (const queue of queues.all()) this.#complete(queue)
      unindexed.before = 0
      changes.push(encodeNumber('unindexed', 0))
    })
    if (this.#hasBegun) logger.info('The messages before the log are indexed')
    return null
  }

  async #pause(): Promise<void> {
    await endOfTick(this.#host.clock)
    this.#throwIfStopped()
  }

  #throwIfStopped(): void {
    if (this.#isStopped) throw new Error('the store is shutting down')
  }
}

/**
 * Throws unless a hole in a queue's offsets means that the queue begins after it. That holds among
 * moved messages: a file may have been written when the queue's start was later than in this
 * member's state, and everything before that start is deleted.
 */
function assertMayLack({ isStored }: OlderRange, queue: ConsumeQueue, unit: number): void {
  if (isStored)
    throw new Error(`queue ${queue.topic}/${queue.queueId}: tiered storage lacks unit ${unit}`)
}
