import { DLQ_PREFIX, popRetryTopics, RETRY_PREFIX, retryTopic } from '../../../protocol/index.ts'
import { groupLabels, type Labels, type MetricFamilies } from '../../core/families.ts'
import { Yielder } from '../../core/largeResponses.ts'
import type { DeliveryContext } from '../../features/delivery/context.ts'
import { type Lag, noLag } from '../../features/delivery/index.ts'
import { preSubscriptions } from '../../metadata/groups/index.ts'

interface LabelledLag extends Lag {
  readonly labels: Labels
}

/**
 * Adds the lag of all groups, connected or not. Leader only: it knows what was committed, and a sum
 * over all members would count it several times.
 */
export async function lagMetrics(broker: DeliveryContext, families: MetricFamilies): Promise<void> {
  const lags = broker.term.isActive ? await collect(broker) : []
  const nowMs = broker.store.storeClock.wallMs()
  const gauge = (name: string, help: string, value: (lag: Lag) => number): void =>
    families.gauge(
      `rocketmq_consumer_${name}`,
      help,
      lags.map(lag => [lag.labels, value(lag)])
    )
  const age = (sinceMs: number): number => Math.max(0, nowMs - sinceMs)
  gauge('lag_messages', 'Messages that are not consumed', lag => lag.messages)
  gauge('lag_latency_milliseconds', 'Age of the oldest unconsumed message', lag => age(lag.sinceMs))
  gauge('inflight_messages', 'Messages delivered and not consumed', lag => lag.inFlight)
  gauge('ready_messages', 'Messages that are not delivered yet', lag => lag.messages - lag.inFlight)
  gauge('queueing_latency_milliseconds', 'Age of the oldest undelivered message', lag =>
    age(lag.unreadSinceMs)
  )
}

async function collect(broker: DeliveryContext): Promise<LabelledLag[]> {
  await broker.store.offsets.awaitApplied()
  const yielder = new Yielder(broker.platform.clock)
  const lags: LabelledLag[] = []
  for (const [topic, group] of subscriptionsWithLag(broker)) {
    const isRetry = topic === retryTopic(group)
    const lagOn = async (sources: readonly string[], is_retry: boolean): Promise<void> => {
      const labels = { ...groupLabels(topic, group), is_retry: String(is_retry) }
      const lag = { labels, ...noLag() }
      for (const source of sources)
        add(lag, await broker.modes.forGroup(source, group).lag(source, group, yielder))
      if (lag.messages > 0 || !is_retry) lags.push(lag)
    }
    await lagOn([topic], isRetry)
    if (!isRetry) await lagOn(popRetryTopics(topic, group), true)
  }
  // The cardinality limit drops the last values.
  return lags.sort((a, b) => b.messages - a.messages)
}

/** Yields each topic with each group that can have a lag in it, without POP retry topics. */
export function* subscriptionsWithLag(broker: DeliveryContext): Iterable<[string, string]> {
  for (const key of consumed(broker)) {
    const [topic, group] = key.split('@') as [string, string]
    if (broker.topics.find(topic) === undefined) continue
    if (!topic.startsWith(RETRY_PREFIX) || topic === retryTopic(group)) yield [topic, group]
  }
}

/**
 * Returns `topic@group` for the subscriptions of connected groups. For other groups it uses the
 * topics recorded in the log, which outlive the last consumer and the leader.
 */
function consumed({ consumers, groups, modes, store }: DeliveryContext): Set<string> {
  const keys = new Set<string>()
  for (const { name, subscriptions } of consumers.groups())
    for (const topic of subscriptions.keys()) keys.add(`${topic}@${name}`)
  for (const key of [...store.tables.offsets.keys(), ...preSubscriptions(store)]) {
    const [topic, group] = key.split('@') as [string, string]
    const isConnected = (consumers.find(group)?.subscriptions.size ?? 0) > 0
    // A deleted group may keep its offsets.
    if (isConnected || groups.find(group) === undefined || topic.startsWith(DLQ_PREFIX)) continue
    keys.add(key)
  }
  for (const group of store.tables.groups.keys())
    for (const { subQueues } of modes.all)
      for (const topic of subQueues?.topicsOf(group) ?? []) keys.add(`${topic}@${group}`)
  return keys
}

function add(sum: Lag, lag: Lag): void {
  sum.messages += lag.messages
  sum.inFlight += lag.inFlight
  sum.sinceMs = Math.min(sum.sinceMs, lag.sinceMs)
  sum.unreadSinceMs = Math.min(sum.unreadSinceMs, lag.unreadSinceMs)
}
