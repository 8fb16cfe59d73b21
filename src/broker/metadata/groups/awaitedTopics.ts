/**
 * Pre-subscriptions: topics to which a group subscribed before they existed. All their messages
 * arrived after the subscription, so the group starts at the oldest one, however late it
 * reconnects. RocketMQ does so only while the first message of a queue is in memory.
 */
import { RETRY_PREFIX, topicProblem } from '../../../protocol/index.ts'
import { FLAG_VALUES, type Store, ValueMap } from '../../../store/index.ts'

/** Keys are `topic@group`, as those of offsets. */
const PRE_SUBSCRIPTIONS = new ValueMap('awaitedTopics', FLAG_VALUES)
/** Maximum number of topic and group pairs. Further ones start as in RocketMQ. */
const PRE_SUBSCRIPTIONS_MAX = 50_000

/** Returns the pairs, as `topic@group`. */
export function preSubscriptions(store: Store): Iterable<string> {
  return PRE_SUBSCRIPTIONS.keys(store.tables)
}

/** Returns whether the group subscribed to the topic before it existed here. */
export function isPreSubscribed(store: Store, group: string, topic: string): boolean {
  return PRE_SUBSCRIPTIONS.has(store.tables, `${topic}@${group}`)
}

/** Records those of a group's topics that do not exist. Rejects like `Store.execute`. */
export async function recordPreSubscriptions(
  store: Store,
  group: string,
  topics: string[]
): Promise<void> {
  const missing = topics.filter(
    topic =>
      !store.tables.topics.has(topic) &&
      !topic.startsWith(RETRY_PREFIX) &&
      topicProblem(topic) === null &&
      !isPreSubscribed(store, group, topic)
  )
  const free = Math.max(0, PRE_SUBSCRIPTIONS_MAX - PRE_SUBSCRIPTIONS.size(store.tables))
  await Promise.all(
    missing
      .slice(0, free)
      .map(topic => store.execute(PRE_SUBSCRIPTIONS.put(`${topic}@${group}`, true)))
  )
}

/** Removes the pairs of deleted topics or groups. Rejects like `Store.execute`. */
export async function removePreSubscriptions(
  store: Store,
  isDeleted: (topic: string, group: string) => boolean
): Promise<void> {
  const keys = [...preSubscriptions(store)].filter(key =>
    isDeleted(...(key.split('@') as [string, string]))
  )
  await Promise.all(keys.map(key => store.execute(PRE_SUBSCRIPTIONS.put(key, null))))
}
