import { DLQ_PREFIX, popRetryTopics, RETRY_PREFIX, retryTopic } from '../../../protocol/index.ts'
import { keyProgress, STUCK_STATES } from '../../consume/keyed/index.ts'
import type { Families, Labels } from '../../core/families.ts'
import { Pace } from '../../core/largeAnswers.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { awaitedTopics, isAwaited } from '../../metadata/groups/index.ts'
import { groupLabels } from './messages.ts'

/** Lag of a group on a topic. Times are wall clock in ms, infinite if no message waits. */
interface Lag {
  readonly labels: Labels
  /** Messages not consumed. */
  messages: number
  /** Messages delivered and not consumed. */
  inFlight: number
  /** Store time of the oldest of `messages`. */
  sinceMs: number
  /** Store time of the oldest message that was not delivered. */
  unreadSinceMs: number
  /** For order by key: keys with open messages, and the stuck ones by state. */
  keys?: { open: number; stuck: Readonly<Record<string, number>> }
}

/**
 * Adds the lag of all groups, connected or not. Leader only: it knows what was committed, and a sum
 * over all members would count it several times.
 */
export async function lagMetrics(broker: MetadataContext, families: Families): Promise<void> {
  const lags = broker.isLeader() ? await collect(broker) : []
  const nowMs = broker.store.dates.wallMs()
  const gauge = (name: string, help: string, value: (lag: Lag) => number): void =>
    families.gauge(
      `rocketmq_consumer_${name}`,
      help,
      lags.map(lag => [lag.labels, value(lag)])
    )
  const age = (sinceMs: number): number => Math.max(0, nowMs - sinceMs)
  gauge('lag_messages', 'Messages that are not consumed', lag => lag.messages)
  gauge('lag_latency_milliseconds', 'Age of the oldest one that is not consumed', lag =>
    age(lag.sinceMs)
  )
  gauge('inflight_messages', 'Messages delivered and not consumed', lag => lag.inFlight)
  gauge('ready_messages', 'Messages that were not given out', lag => lag.messages - lag.inFlight)
  gauge('queueing_latency_milliseconds', 'Age of the oldest one that was not given out', lag =>
    age(lag.unreadSinceMs)
  )
  const keyed = lags.flatMap(({ labels, keys }) => (keys === undefined ? [] : { labels, ...keys }))
  families.gauge(
    'ledgermq_consumer_keys',
    'Keys with open messages',
    keyed.map(({ labels, open }) => [labels, open])
  )
  families.gauge(
    'ledgermq_consumer_stuck_keys',
    'Keys that are held, retried or slow',
    keyed.flatMap(({ labels, stuck }) =>
      STUCK_STATES.map(state => [{ ...labels, state }, stuck[state] ?? 0] as const)
    )
  )
}

async function collect(broker: MetadataContext): Promise<Lag[]> {
  await broker.store.offsets.settle()
  const pace = new Pace(broker.platform.clock)
  const lags: Lag[] = []
  for (const key of consumed(broker)) {
    const [topic, group] = key.split('@') as [string, string]
    if (broker.topics.find(topic) === undefined) continue
    const isRetry = topic === retryTopic(group)
    if (topic.startsWith(RETRY_PREFIX) && !isRetry) continue
    const lagOn = async (sources: readonly string[], is_retry: boolean): Promise<void> => {
      const labels = { ...groupLabels(topic, group), is_retry: String(is_retry) }
      const nothing = Number.POSITIVE_INFINITY
      const lag = { labels, messages: 0, inFlight: 0, sinceMs: nothing, unreadSinceMs: nothing }
      for (const source of sources) await addTopic(lag, group, source, broker, pace)
      if (lag.messages > 0 || !is_retry) lags.push(lag)
    }
    await lagOn([topic], isRetry)
    if (!isRetry) await lagOn(popRetryTopics(topic, group), true)
  }
  // The limit of values drops the last ones.
  return lags.sort((a, b) => b.messages - a.messages)
}

/**
 * Returns `topic@group` for the subscriptions of connected groups. For the others, it is what the
 * log says that they read, which outlives their last consumer and the leader.
 */
function consumed({ consumers, groups, store }: MetadataContext): Set<string> {
  const keys = new Set<string>()
  for (const { name, subscriptions } of consumers.groups())
    for (const topic of subscriptions.keys()) keys.add(`${topic}@${name}`)
  for (const key of [...store.tables.offsets.keys(), ...awaitedTopics(store)]) {
    const [topic, group] = key.split('@') as [string, string]
    const isConnected = (consumers.find(group)?.subscriptions.size ?? 0) > 0
    // A deleted group may keep its offsets.
    if (isConnected || groups.find(group) === undefined || topic.startsWith(DLQ_PREFIX)) continue
    keys.add(key)
  }
  return keys
}

async function addTopic(
  lag: Lag,
  group: string,
  topic: string,
  { store, stats, topics }: MetadataContext,
  pace: Pace
): Promise<void> {
  const { tables, queues, lookups } = store
  const settings = topics.find(topic)
  if (settings === undefined) return
  if (tables.keyed.find(topic, group) !== undefined) {
    const progress = await keyProgress(store, topic, group, 0)
    lag.messages += progress.lag
    lag.inFlight += progress.inFlight
    lag.sinceMs = progress.oldestTimestamp || lag.sinceMs
    lag.unreadSinceMs = progress.unreadTimestamp || lag.unreadSinceMs
    lag.keys = { open: progress.keys, stuck: progress.stuck }
    return
  }
  const readsAll = topic.startsWith(RETRY_PREFIX) || isAwaited(store, group, topic)
  // As in 5.3, a group that has consumed nothing yet is not behind: it may start at the end.
  if (!readsAll && !tables.offsets.has(`${topic}@${group}`)) return
  for (let queueId = 0; queueId < settings.readQueueNums; queueId++) {
    await pace.step()
    const first = Math.max(0, queues.minOffset(topic, queueId))
    const end = queues.maxOffset(topic, queueId)
    const stored = tables.consumerOffset(group, topic, queueId)
    if (stored < 0 && !readsAll && !queues.isUntrimmed(topic, queueId)) continue
    // Deleted messages have no time, and no longer wait.
    const consumed = Math.min(end, Math.max(first, stored))
    const givenOut = stats.pulledOffset(group, topic, queueId, { consumed, end })
    // A pop moves the offset before its messages are acknowledged.
    const queue = { group, topic, queueId }
    const popped = tables.pops.inFlight(queue)
    const oldest = Math.min(consumed, Math.max(first, tables.pops.ranges(queue)[0]?.[0] ?? end))
    lag.messages += queues.count(topic, queueId, consumed, end) + popped
    lag.inFlight += queues.count(topic, queueId, consumed, givenOut) + popped
    const storedMs = async (offset: number): Promise<number> => {
      const timeMs = offset < end ? await lookups.storeTimeAt(topic, queueId, offset, true) : -1
      return timeMs > 0 ? timeMs : Number.POSITIVE_INFINITY
    }
    const sinceMs = await storedMs(oldest)
    lag.sinceMs = Math.min(lag.sinceMs, sinceMs)
    const unreadMs = givenOut === oldest ? sinceMs : await storedMs(givenOut)
    lag.unreadSinceMs = Math.min(lag.unreadSinceMs, unreadMs)
  }
}
