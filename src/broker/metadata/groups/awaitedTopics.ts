/**
 * Pre-subscriptions: topics to which a group subscribed before they existed. All their messages
 * arrived after the subscription, so the group starts at the oldest one, however late it
 * reconnects. RocketMQ does so only while the first message of a queue is in memory.
 */
import { RETRY_PREFIX, topicProblem } from '../../../protocol/index.ts'
import { FLAG_VALUES, type Store, ValueMap } from '../../../store/index.ts'

/** Keys are `topic@group`, as those of offsets. */
const AWAITED = new ValueMap('awaitedTopics', FLAG_VALUES)
/** Maximum number of topic and group pairs. Further ones start as in RocketMQ. */
const AWAITED_MAX = 50_000

/** Returns the pairs, as `topic@group`. */
export function awaitedTopics(store: Store): Iterable<string> {
  return AWAITED.keys(store.tables)
}

/** Returns whether the group subscribed to the topic before it existed here. */
export function isAwaited(store: Store, group: string, topic: string): boolean {
  return AWAITED.has(store.tables, `${topic}@${group}`)
}

/** Records those of a group's topics that do not exist. Rejects like `Store.execute`. */
export async function awaitTopics(store: Store, group: string, topics: string[]): Promise<void> {
  const missing = topics.filter(
    topic =>
      !store.tables.topics.has(topic) &&
      !topic.startsWith(RETRY_PREFIX) &&
      topicProblem(topic) === null &&
      !isAwaited(store, group, topic)
  )
  const free = Math.max(0, AWAITED_MAX - AWAITED.size(store.tables))
  await Promise.all(
    missing.slice(0, free).map(topic => store.execute(AWAITED.put(`${topic}@${group}`, true)))
  )
}

/** Removes the pairs of deleted topics or groups. Rejects like `Store.execute`. */
export async function removeAwaited(
  store: Store,
  isDeleted: (topic: string, group: string) => boolean
): Promise<void> {
  const keys = [...awaitedTopics(store)].filter(key =>
    isDeleted(...(key.split('@') as [string, string]))
  )
  await Promise.all(keys.map(key => store.execute(AWAITED.put(key, null))))
}
