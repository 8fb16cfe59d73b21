import { reasonOf } from '../../../platform/index.ts'
import { RETRY_PREFIX, retryTopic } from '../../../protocol/index.ts'
import type { PopQueueRef } from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { readsByPop } from '../../metadata/assignment/index.ts'
import { hasForeignPullers, isPulled } from '../../metadata/clients/pullers.ts'
import { retryTopicsOfPop } from '../../metadata/topics/index.ts'
import { copyForTopic } from '../../produce/validation/delivery.ts'
import type { ConsumeContext } from '../context.ts'
import type { PopPolls } from '../delivery/polls.ts'
import { nextOffsetOf, queuesOf } from '../delivery/remainingRetries.ts'
import { requeuedMessage } from '../delivery/retryMessage.ts'
import { type Move, moveRetries } from './retryMoves.ts'

const CHECK_MS = 5_000
const MS_PER_HOUR = 3_600_000

/**
 * Stores again the retries that their group would otherwise never get, during one leader term:
 *
 * - Those in the POP retry topic of a group that pulls now. Leases expire into that topic under a
 *   leader of 0.2.0, and under a new leader once a member that pulls has joined.
 * - Those of a compacted topic, while their group is away. Each may be the last value of its key,
 *   and the group's offset is past it, so it must outlive retention.
 */
export class UnreadRetries {
  readonly #broker: ConsumeContext
  readonly #term: LeaderTerm
  readonly #polls: PopPolls

  constructor(broker: ConsumeContext, term: LeaderTerm, polls: PopPolls) {
    this.#broker = broker
    this.#term = term
    this.#polls = polls
    term.periodic(CHECK_MS, () => this.#check())
  }

  async #check(): Promise<void> {
    const { consumers, store } = this.#broker
    for (const { name: group, subscriptions } of consumers.groups())
      for (const topic of [...subscriptions.keys()])
        if (!topic.startsWith(RETRY_PREFIX))
          for (const queue of this.#unread(retryTopicsOfPop(topic, group, this.#broker), group))
            await this.#move(queue, async () => this.#toPullers(queue, topic))
    for (const topic of store.tables.compacted.topics())
      for (const group of store.tables.groupsOf(topic)) {
        if (!this.#isAway(group)) continue
        const topics = [retryTopic(group), ...retryTopicsOfPop(topic, group, this.#broker)]
        for (const queue of this.#unread(topics, group))
          await this.#move(queue, () => this.#toEnd(queue))
      }
  }

  #unread(topics: readonly string[], group: string): PopQueueRef[] {
    const broker = this.#broker
    return queuesOf(broker, topics, group).filter(each => nextOffsetOf(broker.store, each) !== null)
  }

  async #move(queue: PopQueueRef, prepare: () => Promise<Move>): Promise<void> {
    const { logger } = this.#broker
    const { group, topic } = queue
    try {
      const moved = await moveRetries(this.#broker, this.#term, queue, await prepare())
      if (moved > 0) logger.info('Moved unread retries', { group, topic, moved })
    } catch (error) {
      if (!this.#term.isActive) return
      logger.warn('LMQ3045: Failed to move the retries of a group', {
        group,
        reason: reasonOf(error)
      })
    }
  }

  #toPullers({ group, topic }: PopQueueRef, origin: string): Move {
    const broker = this.#broker
    return {
      applies: () => this.#onlyPulls(origin, group),
      copyOf: async stored => requeuedMessage(stored, { group, topic, failures: 0 }, null, broker)
    }
  }

  /** Moves the retries that have reached half of their retention to the end of their queue. */
  async #toEnd({ group, topic, queueId }: PopQueueRef): Promise<Move> {
    const { store, config, storeHost } = this.#broker
    const beforeMs = store.storeClock.storeMs() - (config.values.fileReservedTime * MS_PER_HOUR) / 2
    const end = await store.lookups.offsetByTime(topic, queueId, beforeMs)
    return {
      applies: offset => offset < end && this.#isAway(group),
      copyOf: async stored => copyForTopic(stored, topic, queueId, storeHost)
    }
  }

  #onlyPulls(topic: string, group: string): boolean {
    const broker = this.#broker
    return (
      !this.#pops(group) &&
      !readsByPop(broker, topic, group) &&
      broker.consumers.find(group)?.subscriptions.has(retryTopic(group)) === true &&
      broker.topics.find(retryTopic(group)) !== undefined &&
      (hasForeignPullers(broker, group) ||
        queuesOf(broker, [topic], group).some(queue => isPulled(broker, queue)))
    )
  }

  #isAway(group: string): boolean {
    return (this.#broker.consumers.find(group)?.members.size ?? 0) === 0 && !this.#pops(group)
  }

  #pops(group: string): boolean {
    const untilMs = this.#polls.polledUntil(group)
    return untilMs !== undefined && untilMs + CHECK_MS > this.#broker.platform.clock.monotonicMs()
  }
}
