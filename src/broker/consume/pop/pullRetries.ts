import { reasonOf } from '../../../platform/index.ts'
import { decodeStoredMessage, MessageProperty, retryTopic } from '../../../protocol/index.ts'
import type { MessageInput } from '../../../store/index.ts'
import { newTopic, retryTopicsOfPop } from '../../metadata/topics/index.ts'
import { copyForTopic } from '../../produce/validation/delivery.ts'
import { type MoveContext, moveRetries } from './retryMoves.ts'

/**
 * Migrates the retries of a group that switched from PULL to POP, as when a service upgrades from a
 * 4.x client to 5.x. They are in %RETRY%group, which no consumer pops; RocketMQ never redelivers
 * them. Resent dead letters are there too. Each is moved to the POP retry topic exactly once.
 */
export class PullRetries {
  readonly #broker: MoveContext
  readonly #moving = new Set<string>()

  constructor(broker: MoveContext) {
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
          this.#broker.logger.warn('LMQ3045: Failed to move the retries of a group', {
            group,
            reason
          })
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
    const broker = this.#broker
    const moved = await moveRetries(
      broker,
      broker.term,
      { group, topic, queueId },
      {
        applies: () => this.#hasOrphanedRetries(group, topic, queueId),
        copyOf: stored => this.#copyOf(stored, group)
      }
    )
    broker.logger.info('Moved the retries of a group that switched to POP', { group, moved })
  }

  /** Resolves to null if the message names no topic. */
  async #copyOf(stored: Buffer, group: string): Promise<MessageInput | null> {
    const { topics, storeHost } = this.#broker
    const origin = decodeStoredMessage(stored).properties.get(MessageProperty.RETRY_TOPIC)
    // Made-up names would use up the limit of retry topics, which all groups share.
    if (origin === undefined || topics.find(origin) === undefined) return null
    const [target] = retryTopicsOfPop(origin, group, this.#broker)
    await topics.ensure(newTopic(target, 1))
    return copyForTopic(stored, target, 0, storeHost)
  }
}
