import { BoundedMap, getOrInsert } from '../../../platform/index.ts'
import type { SubscriptionData } from '../../../protocol/index.ts'
import { QuotaUsage } from '../../../store/index.ts'
import type { FairLimit, FairLimits } from '../../core/limits/index.ts'
import { queryRunningInfo } from '../../metadata/clients/index.ts'
import type { Pull } from './pull.ts'

/** Timeout for a consumer's response, in ms. Its pulls wait meanwhile. */
const RESPONSE_TIMEOUT_MS = 5_000
/** Maximum number of pulls that wait for responses. */
const WAITING_MAX = 4_096
/** Maximum number of cached subscriptions. Each is needed until the consumer's next heartbeat. */
const KEPT_MAX = 4_096
/** Maximum length of a cached expression, in characters. */
const EXPRESSION_CHARACTERS_MAX = 4_096

/**
 * Queries and caches the subscriptions of consumers whose last heartbeat this member has not
 * received (GET_CONSUMER_RUNNING_INFO, 307). RocketMQ's Java client drops a heartbeat while another
 * one is in flight (`lockHeartbeat` in `MQClientInstance`), and sends the next one 30 s later.
 */
export class QueriedSubscriptions {
  /** By connection, group and topic, the oldest first. */
  readonly #cache = new BoundedMap<string, SubscriptionData>(KEPT_MAX)
  readonly #queries = new Map<string, Promise<void>>()
  /** Pulls that wait, by account. */
  readonly #waiting = new QuotaUsage()
  readonly #limit: FairLimit

  constructor(limits: FairLimits) {
    this.#limit = limits.add({
      name: 'pulls that wait for a subscription',
      ownedBy: 'client',
      usage: () => this.#waiting,
      max: () => WAITING_MAX,
      isOnlyForAccounts: true
    })
  }

  /** Returns the subscription of the pull's consumer; undefined if it must be queried. */
  find(pull: Pull): SubscriptionData | undefined {
    const kept = this.#cache.get(keyOf(pull))
    return kept === undefined || kept.subVersion < pull.subVersion ? undefined : kept
  }

  /**
   * Queries the consumer, and calls `rerun` when it has responded or timed out. Returns false if
   * this pull has already queried, or too many pulls wait.
   */
  query(pull: Pull, rerun: () => void): boolean {
    if (pull.wasQueried || !this.#limit.admits(pull.account)) return false
    pull.wasQueried = true
    const key = keyOf(pull)
    const pending = getOrInsert(this.#queries, key, () => this.#query(pull, key))
    this.#waiting.add(pull.account)
    void pending.then(() => {
      this.#waiting.remove(pull.account)
      rerun()
    })
    return true
  }

  async #query(pull: Pull, key: string): Promise<void> {
    try {
      const info = await queryRunningInfo(pull.connection, pull.group, RESPONSE_TIMEOUT_MS)
      const subscription = info?.subscriptionSet.find(({ topic }) => topic === pull.topic)
      if (subscription !== undefined && subscription.subString.length <= EXPRESSION_CHARACTERS_MAX)
        this.#cache.set(key, subscription)
    } catch {
      // Without a response the pull is rejected, which RocketMQ does immediately.
    } finally {
      this.#queries.delete(key)
    }
  }
}

function keyOf({ connection, group, topic }: Pull): string {
  return `${connection.id} ${group} ${topic}`
}
