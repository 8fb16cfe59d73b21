import { LogOnce } from '../../platform/index.ts'
import { RETRY_PREFIX, RequestCode, ResponseCode } from '../../protocol/index.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import { asError, badArgument, ClientError, isRejection } from '../errors.ts'
import type { Members } from './rebalance.ts'

/** Largest group that is checked, because the response lists all of its members. */
const MEMBERS_MAX = 100

/**
 * Reports group members that subscribe to different topics. Each topic's queues are assigned across
 * all members, so the queues assigned to a member that does not subscribe are never consumed.
 */
export class SubscriptionCheck {
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #mismatches = new LogOnce()
  #rejected: boolean = false

  constructor(instance: ClientInstance, group: string) {
    this.#instance = instance
    this.#group = group
  }

  /** Compares this client's topics with those that the broker knows. Never rejects. */
  async run({ address, clientIds }: Members, topics: () => readonly string[]): Promise<void> {
    if (this.#rejected || clientIds.length < 2 || clientIds.length > MEMBERS_MAX) return
    try {
      // GET_CONSUMER_CONNECTION_LIST: brokers keep the subscriptions of the last heartbeat.
      const { subscriptionTable } = await this.#instance.caller.query(
        address,
        RequestCode.GET_CONSUMER_CONNECTION_LIST,
        { consumerGroup: this.#group }
      )
      const ours = new Set(topics())
      for (const topic of subscriptionTable.keys()) {
        if (!ours.has(topic) && !topic.startsWith(RETRY_PREFIX)) this.#report(topic)
      }
    } catch (error) {
      // RocketMQ denies this request to consumers.
      this.#rejected =
        isRejection(error, ResponseCode.NO_PERMISSION) ||
        (error instanceof ClientError && error.code === 'REFUSED' && !error.retryable)
      this.#instance.logger.debug('The subscriptions of the group are unknown', {
        group: this.#group,
        error: asError(error).message
      })
    }
  }

  #report(fullTopic: string): void {
    if (!this.#mismatches.isFirst(fullTopic)) return
    const { namespace } = this.#instance
    const group = namespace.plain(this.#group)
    const topic = namespace.plain(fullTopic)
    this.#instance.report(
      'LMQ5001: Members of one group subscribe to different topics',
      badArgument(
        `another member of the group ${group} subscribes to ${topic}, this one does not: a part of the messages is not delivered. Give each topic a group of its own, or subscribe all members to the same topics`
      ),
      { group, topic }
    )
  }
}
