/** Decides how queue offsets continue after a fork, before the leader appends a message. */
import type { Logger } from '../../platform/index.ts'
import { DenseQueues, mayStayDense, type TopicEnds } from '../epochs/denseForks.ts'
import { type Epoch, nextEpoch } from '../epochs/epochs.ts'
import { gapCommand } from '../epochs/offsetGaps.ts'
import { sparkQueriesAt } from '../epochs/sparkQueries.ts'
import type { ReadableQueues } from '../read/readableQueues.ts'
import type { StoreClock } from '../storeClock.ts'
import { encodeCommand } from '../tables/commandCodec.ts'
import type { Command } from '../tables/commands.ts'
import type { StoreTables } from '../tables/tables.ts'
import type { Appender } from './appender.ts'

/** The log time of a fork's entry includes up to this much of the outage before it, ms. */
const OUTAGE_IN_LOG_TIME_MS = 120_000
/** Maximum number of queues whose ends one fork moves. It leaves room for other commands. */
const MOVED_ENDS_MAX = 2_000

export interface ForkStartHost {
  readonly tables: StoreTables
  readonly queues: ReadableQueues
  readonly appender: Appender
  readonly storeClock: StoreClock
  readonly logger: Logger
  /** Whether a log without messages begins an epoch (R-F6). */
  readonly uniqueQueueOffsets: boolean
}

export class ForkStart {
  readonly #host: ForkStartHost

  constructor(host: ForkStartHost) {
    this.#host = host
  }

  /** Call it whenever this member is ready to lead. It does nothing unless the log has forked. */
  lead(): void {
    const { tables, queues, appender, uniqueQueueOffsets } = this.#host
    const { due } = tables.epochs
    if (appender.hasProposedEpoch) return
    if (due !== null || (uniqueQueueOffsets && queues.highestOffset() === 0)) this.#beginEpoch()
  }

  #beginEpoch(): void {
    const { tables, appender, logger } = this.#host
    const { due } = tables.epochs
    const isForAll = due?.offsets === 'dense'
    const dense = new DenseQueues(this.#nextEpoch(), this.#denseTopics(isForAll), isForAll)
    if (!appender.beginEpoch(dense, tables.denseForks.commandsFor(dense))) return
    if (isForAll)
      logger.warn(
        'LMQ2090: The log may have lost acknowledged messages, and queue offsets stay dense: readers that were ahead are moved back'
      )
    else if (due !== null)
      logger.warn(
        'LMQ2023: The log may have lost acknowledged messages: a new epoch begins, and queue offsets jump ahead so that no consumer skips a new message',
        { firstOffset: dense.epoch.firstOffset, denseTopics: dense.topics.size }
      )
  }

  #nextEpoch(): Epoch {
    const { tables, queues, storeClock } = this.#host
    const { due, current } = tables.epochs
    const forkedMs = Math.max(0, (due?.timeMs ?? 0) - OUTAGE_IN_LOG_TIME_MS)
    const knownMs = Math.max(tables.stored.storeMs, current?.timeMs ?? 0) || forkedMs
    return nextEpoch(storeClock.wallMs(), {
      highest: queues.highestOffset(),
      longest: queues.longestQueue(),
      untilMs: due === null ? 0 : knownMs
    })
  }

  /** Returns the ends of the topics that Spark reads, or of all (R-F10). */
  #denseTopics(isForAll: boolean): TopicEnds[] {
    const { tables, queues } = this.#host
    const ofSpark = new Set(sparkQueriesAt(tables, tables.stored.storeMs).map(({ topic }) => topic))
    let movedEnds = 0
    const endOf = (topic: string, queueId: number): number | null => {
      const end = queues.maxOffset(topic, queueId)
      const base = tables.epochs.epochBaseOffset(topic, queueId)
      if (end >= base) return end
      // The queue has been quiet since an earlier leap, and its readers are at `base` (R-F7).
      const isMoved =
        ofSpark.has(topic) && movedEnds++ < MOVED_ENDS_MAX && this.#moveEnd(topic, queueId, base)
      return isMoved ? base : null
    }
    return [...(isForAll ? tables.topics.keys() : ofSpark)].flatMap((topic): TopicEnds[] => {
      const settings = tables.topics.get(topic)
      if (settings === undefined || !mayStayDense(topic)) return []
      if (settings.mapping !== undefined || tables.compacted.has(topic)) return [[topic, null]]
      const used = queues.queueIds(topic).map(queueId => queueId + 1)
      const length = Math.max(settings.readQueueNums, settings.writeQueueNums, ...used)
      return [[topic, Array.from({ length }, (_, queueId) => endOf(topic, queueId))]]
    })
  }

  /** Moves a queue's end. Returns false if it is rejected. */
  #moveEnd(topic: string, queueId: number, offset: number): boolean {
    const { tables, queues, appender } = this.#host
    const end = queues.maxOffset(topic, queueId)
    const command: Command =
      end === 0
        ? { type: 'beginQueues', queues: [{ topic, queueId, offset }] }
        : gapCommand(tables.gaps, topic, queueId, [end, offset])
    const cursor = appender.topicChanges.cursorOf(topic)
    if (cursor === null || appender.addCommand(encodeCommand(command), null) !== null) return false
    cursor.next.set(queueId, offset)
    return true
  }
}
