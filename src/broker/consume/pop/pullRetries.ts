import { reasonOf } from '../../../platform/index.ts'
import { decodeStoredMessage, MessageProperty, retryTopic } from '../../../protocol/index.ts'
import { dropIfHidden, type MessageInput, subjectIn } from '../../../store/index.ts'
import { storeOnce } from '../../core/due/index.ts'
import { newTopic, retryTopicsOfPop } from '../../metadata/topics/index.ts'
import { copyForTopic } from '../../produce/validation/delivery.ts'
import type { ConsumeContext } from '../context.ts'

type Needs = Pick<
  ConsumeContext,
  | 'platform'
  | 'logger'
  | 'config'
  | 'store'
  | 'term'
  | 'consumers'
  | 'topics'
  | 'stats'
  | 'gate'
  | 'storeHost'
>

/**
 * Migrates the retries of a group that switched from PULL to POP, as when a service upgrades from a
 * 4.x client to 5.x. They are in %RETRY%group, which no consumer pops; RocketMQ never redelivers
 * them. Resent dead letters are there too. Each is moved to the POP retry topic exactly once.
 */
export class PullRetries {
  readonly #broker: Needs
  readonly #moving = new Set<string>()

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /**
   * Starts moving messages if there are any and no connected member reads the topic itself. Call it
   * for each pop; it returns immediately.
   */
  check(group: string): void {
    const topic = retryTopic(group)
    const queues = this.#broker.topics.find(topic)?.readQueueNums ?? 0
    for (let queueId = 0; queueId < queues; queueId++) {
      if (!this.#hasOrphanedRetries(group, topic, queueId) || this.#moving.has(group)) continue
      this.#moving.add(group)
      this.#move(group, topic, queueId)
        .catch((error: unknown) => {
          const reason = reasonOf(error)
          this.#broker.logger.warn(
            'LMQ3045: Failed to move the retries of a group that switched to POP',
            { group, reason }
          )
        })
        .finally(() => this.#moving.delete(group))
    }
  }

  #hasOrphanedRetries(group: string, topic: string, queueId: number): boolean {
    const { store, consumers } = this.#broker
    return (
      this.#broker.term.isActive &&
      store.queues.nextOffset({ group, topic, queueId }) < store.queues.maxOffset(topic, queueId) &&
      consumers.find(group)?.subscriptions.has(topic) !== true
    )
  }

  async #move(group: string, topic: string, queueId: number): Promise<void> {
    const { store, logger, term } = this.#broker
    let moved = 0
    while (this.#hasOrphanedRetries(group, topic, queueId)) {
      const offset = store.queues.nextOffset({ group, topic, queueId })
      const message = await this.#messageAt(group, topic, queueId, offset)
      const offsets = [{ group, topic, queueId, offset: offset + 1 }]
      const stored = storeOnce(this.#broker, term, message === null ? [] : [message], {
        commands: [{ type: 'commitOffsets', offsets }],
        isSet: () => store.queues.nextOffset({ group, topic, queueId }) > offset
      })
      if (typeof stored === 'string') throw new Error(`the log rejected a message: ${stored}`)
      if (!(await stored)) throw new Error('an entry did not reach the log')
      if (message !== null) moved += 1
    }
    logger.info('Moved the retries of a group that switched to POP', { group, moved })
  }

  /**
   * Resolves to the message to store, or null if it was deleted, is hidden or names no topic.
   * Rejects if it cannot be read now.
   */
  async #messageAt(
    group: string,
    topic: string,
    queueId: number,
    offset: number
  ): Promise<MessageInput | null> {
    const { store, topics, storeHost } = this.#broker
    const unit = await store.lookups.unit(topic, queueId, offset)
    const stored = unit === null ? null : await store.lookups.messageAt(unit.physicalOffset)
    if (stored === null) {
      if (unit !== null && !store.lookups.isDeleted(unit.physicalOffset))
        throw new Error(`no message can be read at ${unit.physicalOffset}`)
      return null
    }
    if (dropIfHidden(store, subjectIn(stored, group)) !== null) return null
    const origin = decodeStoredMessage(stored).properties.get(MessageProperty.RETRY_TOPIC)
    // Made-up names would use up the limit of retry topics, which all groups share.
    if (origin === undefined || topics.find(origin) === undefined) return null
    const [target] = retryTopicsOfPop(origin, group, this.#broker)
    await topics.ensure(newTopic(target, 1))
    return copyForTopic(stored, target, 0, storeHost)
  }
}
