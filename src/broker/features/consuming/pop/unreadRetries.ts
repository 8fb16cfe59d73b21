import { reasonOf } from '../../../../platform/index.ts'
import {
  decodeStoredMessage,
  MessageProperty,
  RETRY_PREFIX,
  retryTopic
} from '../../../../protocol/index.ts'
import {
  dropIfHidden,
  type MessageInput,
  type PopQueueRef,
  subjectIn
} from '../../../../store/index.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import { newTopic } from '../../../metadata/topics/index.ts'
import { retryTopicsOfPop } from '../../access/accounts/retryNames.ts'
import { storeOnce } from '../../sending/due/index.ts'
import { copyForTopic } from '../../sending/pending/delivery.ts'
import {
  hasForeignPullers,
  hasRecordedMembers,
  isPulled,
  isSetToPop,
  waysOf
} from '../consumption/index.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import { nextOffsetOf, queuesOf } from '../delivery/remainingRetries.ts'
import { FailedMessages } from '../failed/index.ts'

const CHECK_MS = 5_000
const MS_PER_HOUR = 3_600_000

interface Move {
  /** Returns whether the group's next message, at this offset, should still be moved. */
  applies(offset: number): boolean
  /** Resolves to the message to store instead, or to null to drop it. */
  copyOf(stored: Buffer): Promise<MessageInput | null>
}

/**
 * Stores again the retries that their group would otherwise never get, during one leader term:
 *
 * - Those in %RETRY%group of a group that pops now, as when a service upgrades from a 4.x client to
 *   5.x. RocketMQ never redelivers them. Resent dead letters are there too.
 * - Those in the POP retry topic of a group that pulls now. Leases expire into that topic under a
 *   new leader once a member that pulls has joined.
 * - Those of a compacted topic, while their group is away. Each may be the last value of its key,
 *   and the group's offset is past it, so it must outlive retention.
 */
export class UnreadRetries {
  readonly #broker: DeliveryContext
  readonly #term: LeaderTerm
  /** The groups whose retries are being moved to their POP retry topics. */
  readonly #moving = new Set<string>()

  constructor(broker: DeliveryContext, term: LeaderTerm) {
    this.#broker = broker
    this.#term = term
    term.periodic(CHECK_MS, () => this.#check())
  }

  /** Starts to move a popping group's retries, unless a connected member pulls them. */
  moveToPop(group: string): void {
    const topic = retryTopic(group)
    const applies = () => this.#broker.consumers.find(group)?.subscriptions.has(topic) !== true
    const [queue] = this.#moving.has(group) || !applies() ? [] : this.#unread([topic], group)
    if (queue === undefined) return
    this.#moving.add(group)
    const copyOf = (stored: Buffer) => this.#toPop(stored, group)
    void this.#move(queue, async () => ({ applies, copyOf })).then(() => this.#moving.delete(group))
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
      const moved = await this.#moveAll(queue, await prepare())
      if (moved > 0) logger.info('Moved unread retries', { group, topic, moved })
    } catch (error) {
      if (!this.#term.isActive) return
      logger.warn('LMQ3045: Failed to move the retries of a group', {
        group,
        reason: reasonOf(error)
      })
    }
  }

  /** Moves each retry exactly once: one entry has the copy and the group's next offset. */
  async #moveAll(queue: PopQueueRef, move: Move): Promise<number> {
    const { store } = this.#broker
    for (let moved = 0; ; ) {
      const offset = nextOffsetOf(store, queue)
      if (!this.#term.isActive || offset === null || !move.applies(offset)) return moved
      const unit = await store.lookups.unit(queue.topic, queue.queueId, offset)
      const original = unit && (await store.lookups.messageAt(unit.physicalOffset))
      if (unit !== null && original === null && !store.lookups.isDeleted(unit.physicalOffset))
        throw new Error(`no message can be read at ${unit.physicalOffset}`)
      const isLeft = original !== null && !dropIfHidden(store, subjectIn(original, queue.group))
      const message = isLeft ? await move.copyOf(original) : null
      const stored = storeOnce(this.#broker, this.#term, message === null ? [] : [message], {
        payer: queue,
        commands: [{ type: 'commitOffsets', offsets: [{ ...queue, offset: offset + 1 }] }],
        isSet: () => store.queues.nextOffset(queue) > offset
      })
      if (typeof stored === 'string') throw new Error(`the log rejected a message: ${stored}`)
      if (!(await stored)) throw new Error('an entry did not reach the log')
      if (message !== null) moved += 1
    }
  }

  /** Resolves to null if the message names no topic. */
  async #toPop(stored: Buffer, group: string): Promise<MessageInput | null> {
    const { topics, storeHost } = this.#broker
    const origin = decodeStoredMessage(stored).properties.get(MessageProperty.RETRY_TOPIC)
    // Made-up names would use up the limit of retry topics, which all groups share.
    if (origin === undefined || topics.find(origin) === undefined) return null
    const [target] = retryTopicsOfPop(origin, group, this.#broker)
    await topics.ensure(newTopic(target, 1))
    return copyForTopic(stored, target, 0, storeHost)
  }

  #toPullers({ group }: PopQueueRef, origin: string): Move {
    return {
      applies: () => this.#onlyPulls(origin, group),
      copyOf: async stored => {
        const message = decodeStoredMessage(stored)
        const counts = { failures: message.reconsumeTimes, retries: message.reconsumeTimes }
        const failed = { group: await this.#broker.groups.ensure(group), message, ...counts }
        const copy = await this.#term.get(FailedMessages).copyOf(failed)
        if (copy !== null && 'remark' in copy) throw new Error(copy.remark)
        return copy && Object.assign(copy.input, { original: stored })
      }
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
      waysOf(broker.store.tables, topic, group).every(way => way === 'pull') &&
      !isSetToPop(broker, topic, group) &&
      broker.consumers.find(group)?.subscriptions.has(retryTopic(group)) === true &&
      broker.topics.find(retryTopic(group)) !== undefined &&
      (hasForeignPullers(broker, group) ||
        queuesOf(broker, [topic], group).some(queue => isPulled(broker, queue)))
    )
  }

  #isAway(group: string): boolean {
    const { consumers, store } = this.#broker
    return consumers.find(group) === undefined && !hasRecordedMembers(store.tables, group)
  }
}
