/**
 * Pre-subscriptions: topics to which a group subscribed before they existed. All their messages
 * arrived after the subscription, so the group starts at the oldest one, however late it
 * reconnects. RocketMQ does so only while the first message of a queue is in memory.
 */

import { Mutex } from '../../../platform/index.ts'
import { RETRY_PREFIX, topicProblem } from '../../../protocol/index.ts'
import { CLUSTER, FLAG_VALUES, type Store, ValueMap } from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { FairLimit, FairLimits } from '../../core/limits/index.ts'

const NAMESPACE = 'awaitedTopics'
/** Keys are `topic@group`, as those of offsets. */
const PRE_SUBSCRIPTIONS = new ValueMap(NAMESPACE, FLAG_VALUES)
/** Maximum number of topic and group pairs. Beyond it, a group gets one pair for all topics. */
const PRE_SUBSCRIPTIONS_MAX = 50_000
/** No topic has this name. */
const ANY_TOPIC = '*'

/** Returns the pairs, as `topic@group`. */
export function preSubscriptions(store: Store): Iterable<string> {
  return PRE_SUBSCRIPTIONS.keys(store.tables)
}

/** Returns whether the group subscribed to the topic before it existed here. */
export function isPreSubscribed(store: Store, group: string, topic: string): boolean {
  return PRE_SUBSCRIPTIONS.has(store.tables, `${topic}@${group}`)
}

/** Returns whether the group may have subscribed to any topic before it existed. */
export function hasUnrecordedSubscriptions(store: Store, group: string): boolean {
  return isPreSubscribed(store, group, ANY_TOPIC)
}

/** Records pre-subscriptions, within each account's share of their limit. */
export class PreSubscriber {
  readonly #store: Store
  readonly #limit: FairLimit
  /** The limit counts only applied pairs, so concurrent heartbeats could exceed it. */
  readonly #mutex = new Mutex()

  constructor(store: Store, limits: FairLimits) {
    this.#store = store
    this.#limit = limits.add({
      name: 'subscriptions to missing topics',
      memory: { unitBytes: 200, isInValues: true },
      ownedBy: 'group',
      usage: () => store.tables.valueCounts(NAMESPACE, key => key.slice(key.lastIndexOf('@') + 1)),
      max: () => PRE_SUBSCRIPTIONS_MAX,
      isOnlyForAccounts: true
    })
  }

  /**
   * Records those of a group's topics that do not exist, or all if it has read them at another
   * broker group. Rejects like `LeaderTerm.execute`.
   */
  async record(
    term: LeaderTerm,
    group: string,
    topics: readonly string[],
    hasRead = false
  ): Promise<void> {
    const store = this.#store
    const missing = topics.filter(
      topic =>
        (hasRead || !store.tables.topics.has(topic)) &&
        !topic.startsWith(RETRY_PREFIX) &&
        topicProblem(topic) === null &&
        !isPreSubscribed(store, group, topic)
    )
    if (missing.length === 0) return
    await this.#mutex.run(async () => {
      const keys = missing
        .filter(topic => !isPreSubscribed(store, group, topic))
        .map(topic => `${topic}@${group}`)
      let count = keys.length
      while (count > 0 && !this.#limit.admitsAll(group, count)) count >>= 1
      const rejected = keys.splice(count)
      if (rejected.length > 0 && !hasUnrecordedSubscriptions(store, group))
        keys.push(`${ANY_TOPIC}@${group}`)
      await Promise.all(keys.map(key => term.execute(PRE_SUBSCRIPTIONS.put(key, true), { group })))
    })
  }
}

/** Removes the pairs of deleted topics or groups. Rejects like `LeaderTerm.execute`. */
export async function removePreSubscriptions(
  term: LeaderTerm,
  store: Store,
  isDeleted: (topic: string, group: string) => boolean
): Promise<void> {
  const keys = [...preSubscriptions(store)].filter(key =>
    isDeleted(...(key.split('@') as [string, string]))
  )
  await Promise.all(keys.map(key => term.execute(PRE_SUBSCRIPTIONS.put(key, null), CLUSTER)))
}
