/** Decides how queue offsets continue after a fork, before the leader appends a message. */
import type { Logger } from '../../platform/index.ts'
import type { TopicEnds } from '../epochs/denseForks.ts'
import { type Epoch, followsEpochs, NO_EPOCH, nextEpoch } from '../epochs/epochs.ts'
import type { FeatureLevel } from '../featureLevel.ts'
import type { ReadableQueues } from '../read/readableQueues.ts'
import type { StoreClock } from '../storeClock.ts'
import { encodeCommand } from '../tables/commandCodec.ts'
import type { StoreTables } from '../tables/tables.ts'
import type { Appender } from './appender.ts'

/** The log time of a fork's entry includes up to this much of the outage before it, ms. */
const OUTAGE_IN_LOG_TIME_MS = 120_000

export interface ForkStartHost {
  readonly tables: StoreTables
  readonly queues: ReadableQueues
  readonly appender: Appender
  readonly featureLevel: FeatureLevel
  readonly storeClock: StoreClock
  readonly logger: Logger
  /** Whether a log without messages begins an epoch (R-F6). */
  readonly uniqueQueueOffsets: boolean
}

export class ForkStart {
  readonly #host: ForkStartHost
  /** The last term that needs nothing more. */
  #doneTerm = 0

  constructor(host: ForkStartHost) {
    this.#host = host
  }

  /** Call it whenever this member is ready to lead. It does nothing unless the log has forked. */
  lead(term: number): void {
    const { tables, queues, uniqueQueueOffsets } = this.#host
    const { due } = tables.epochs
    if (term === this.#doneTerm) return
    if (due?.offsets === 'dense') this.#stayDense(term)
    else if (due !== null || (uniqueQueueOffsets && queues.highestOffset() === 0))
      this.#beginEpoch(term)
  }

  /**
   * Begins the epoch, whose command implicitly raises the feature level. It would halt older
   * members and might cost the quorum, so while there are any, it is deferred to a later term.
   */
  #beginEpoch(term: number): void {
    const { featureLevel, appender, logger } = this.#host
    const upgrade = featureLevel.outdatedMembers('epochs')
    if (upgrade.length === 0) appender.beginEpoch(() => this.#nextEpoch())
    else {
      this.#doneTerm = term
      logger.error(
        'LMQ2022: The log may have lost acknowledged messages, but older members do not support a new epoch: consumers that were ahead may skip new messages',
        { upgrade }
      )
    }
  }

  #nextEpoch(): Epoch {
    const { tables, queues, storeClock, logger } = this.#host
    const { due, current } = tables.epochs
    const forkedMs = Math.max(0, (due?.timeMs ?? 0) - OUTAGE_IN_LOG_TIME_MS)
    const knownMs = Math.max(tables.stored.storeMs, current?.timeMs ?? 0) || forkedMs
    const epoch = nextEpoch(storeClock.wallMs(), {
      highest: queues.highestOffset(),
      longest: queues.longestQueue(),
      untilMs: due === null ? 0 : knownMs
    })
    if (due !== null)
      logger.warn(
        'LMQ2023: The log may have lost acknowledged messages: a new epoch begins, and queue offsets jump ahead so that no consumer skips a new message',
        { firstOffset: epoch.firstOffset }
      )
    return epoch
  }

  /** Records the ends of all queues, to which groups that were ahead go back (R-F10). */
  #stayDense(term: number): void {
    const { tables, queues, appender, logger } = this.#host
    const topics = [...new Set([...tables.topics.keys(), ...queues.topics()])].filter(followsEpochs)
    const ends = topics.map((topic): TopicEnds => {
      const length = Math.max(-1, ...queues.queueIds(topic)) + 1
      return [topic, Array.from({ length }, (_, queueId) => queues.maxOffset(topic, queueId))]
    })
    for (const command of [...tables.denseForks.commandsFor(ends), NO_EPOCH])
      if (appender.addCommand(encodeCommand(command), null) !== null) return
    this.#doneTerm = term
    logger.warn(
      'LMQ2090: The log may have lost acknowledged messages, and queue offsets stay dense: readers without a committed offset may skip new messages'
    )
  }
}
