import { isSystemTopic, RETRY_PREFIX, SystemTopic, topicTypeOf } from '../../../protocol/index.ts'
import { groupLabels, type Labels, type MetricFamilies, type Values } from '../../core/families.ts'
import { type Histogram, StatName } from '../../core/stats/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'

/** Adds messages stored and delivered, by topic and group, as counted by this node. */
export function messageMetrics(broker: MetadataContext, families: MetricFamilies): void {
  const { stats } = broker
  const byTopic = (name: StatName): Values =>
    Array.from(stats.items(name), ([topic, { value }]) => [incoming(topic, broker), value])
  const byGroup = (name: StatName): Values =>
    Array.from(stats.items(name), ([key, { value }]) => [outgoing(key), value])
  families.counter(
    'rocketmq_messages_in_total',
    'Messages stored',
    byTopic(StatName.TOPIC_PUT_NUMS)
  )
  families.counter(
    'rocketmq_throughput_in_total',
    'Bytes of messages stored',
    byTopic(StatName.TOPIC_PUT_SIZE)
  )
  const sizes: [Labels, Histogram][] = Array.from(stats.sizes, ([topic, histogram]) => [
    incoming(topic, broker),
    histogram
  ])
  families.histogram('rocketmq_message_size', 'Sizes of messages that were stored, bytes', sizes)
  families.counter(
    'rocketmq_messages_out_total',
    'Messages delivered to consumers',
    byGroup(StatName.GROUP_GET_NUMS)
  )
  families.counter(
    'rocketmq_throughput_out_total',
    'Bytes of messages delivered to consumers',
    byGroup(StatName.GROUP_GET_SIZE)
  )
  families.counter('rocketmq_send_to_dlq_messages_total', 'Dead letters', deadLetters(broker))
}

function incoming(topic: string, broker: MetadataContext): Labels {
  return {
    topic,
    message_type: typeLabel(topic, broker),
    is_system: String(isSystemTopic(topic))
  }
}

/** Returns the message type of the topic. 5.3 checks each message. */
function typeLabel(topic: string, broker: MetadataContext): string {
  if (topic === SystemTopic.TRANS_HALF) return 'transaction'
  if (topic === SystemTopic.SCHEDULE || topic === SystemTopic.TIMER) return 'delay'
  if (topic.startsWith(RETRY_PREFIX)) return 'delay'
  const type = topicTypeOf(broker.topics.find(topic))
  return (type ?? 'NORMAL').toLowerCase()
}

/** Returns the labels of a key `topic@group`. */
function outgoing(key: string): Labels {
  const at = key.indexOf('@')
  return groupLabels(key.slice(0, at), key.slice(at + 1))
}

/** Returns the dead letters of a group and topic, summed over all owners. */
function deadLetters({ stats }: MetadataContext): Values {
  const totals = new Map<string, number>()
  for (const [key, { value }] of stats.items(StatName.SNDBCK2DLQ_TIMES)) {
    const [group, topic] = key.split('@').reverse().slice(1)
    const topicAndGroup = `${topic}@${group}`
    totals.set(topicAndGroup, (totals.get(topicAndGroup) ?? 0) + value)
  }
  return Array.from(totals, ([topicAndGroup, value]) => [outgoing(topicAndGroup), value])
}
