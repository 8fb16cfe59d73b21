import {
  ConsumerRunningInfo,
  RequestCode,
  ResponseCode,
  request,
  type SubscriptionData
} from '../../../protocol/index.ts'
import type { Pull } from './pull.ts'

/** Time for a consumer's answer, ms. Its pulls wait meanwhile. */
const ANSWER_TIMEOUT_MS = 5_000
/** Longest answer that is read, bytes. Each queue of the consumer takes some 400. */
const ANSWER_BYTES_MAX = 524_288
/** Most pulls that wait for answers. */
const WAITING_MAX = 4_096
/** Most subscriptions that are kept. Each is needed until the consumer's next heartbeat. */
const KEPT_MAX = 4_096
/** Longest expression that is kept, characters. */
const EXPRESSION_CHARACTERS_MAX = 4_096

/**
 * Subscriptions of consumers whose last heartbeat this member lacks, by their own account
 * (GET_CONSUMER_RUNNING_INFO, 307). RocketMQ's Java client drops a heartbeat while another one is
 * on its way (`lockHeartbeat` in `MQClientInstance`), and sends the next one 30 s later.
 */
export class AskedSubscriptions {
  /** By connection, group and topic, the oldest first. */
  readonly #kept = new Map<string, SubscriptionData>()
  readonly #asking = new Map<string, Promise<void>>()
  #waiting = 0

  /** Returns the subscription of the pull's consumer; undefined if it has to be asked. */
  find(pull: Pull): SubscriptionData | undefined {
    const kept = this.#kept.get(keyOf(pull))
    return kept === undefined || kept.subVersion < pull.subVersion ? undefined : kept
  }

  /**
   * Asks the consumer, and calls `again` when it has answered or its time is over. Returns false if
   * that happened for this pull before, or too many pulls wait.
   */
  ask(pull: Pull, again: () => void): boolean {
    if (pull.asked || this.#waiting >= WAITING_MAX) return false
    pull.asked = true
    const key = keyOf(pull)
    let asking = this.#asking.get(key)
    if (asking === undefined) {
      asking = this.#ask(pull, key)
      this.#asking.set(key, asking)
    }
    this.#waiting += 1
    void asking.then(() => {
      this.#waiting -= 1
      again()
    })
    return true
  }

  async #ask(pull: Pull, key: string): Promise<void> {
    try {
      const answer = await pull.connection.invoke(
        request(RequestCode.GET_CONSUMER_RUNNING_INFO, {
          consumerGroup: pull.group,
          // Required, but not read by RocketMQ's `ClientRemotingProcessor`.
          clientId: pull.connection.remoteAddress,
          jstackEnable: 'false'
        }),
        ANSWER_TIMEOUT_MS
      )
      if (answer.code !== ResponseCode.SUCCESS || (answer.body?.length ?? 0) > ANSWER_BYTES_MAX)
        return
      const { subscriptionSet } = ConsumerRunningInfo.decode(answer.body)
      const subscription = subscriptionSet.find(({ topic }) => topic === pull.topic)
      if (subscription !== undefined) this.#keep(key, subscription)
    } catch {
      // Without an answer the pull is rejected, as RocketMQ does at once.
    } finally {
      this.#asking.delete(key)
    }
  }

  #keep(key: string, subscription: SubscriptionData): void {
    if (subscription.subString.length > EXPRESSION_CHARACTERS_MAX) return
    this.#kept.delete(key)
    this.#kept.set(key, subscription)
    if (this.#kept.size <= KEPT_MAX) return
    for (const oldest of this.#kept.keys()) {
      this.#kept.delete(oldest)
      break
    }
  }
}

function keyOf({ connection, group, topic }: Pull): string {
  return `${connection.id} ${group} ${topic}`
}
