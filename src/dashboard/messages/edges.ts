import { type MessageQueue, queueKey, type TopicOffset } from '../../client/index.ts'
import { gapsOf, type QueueGaps } from '../../protocol/index.ts'
import type { ClusterSource } from '../source.ts'

/** The first offset of a queue, and the offset after its last message. */
export interface QueueBounds {
  min(queue: MessageQueue): Promise<number>
  max(queue: MessageQueue): Promise<number>
  gaps(queue: MessageQueue): Promise<QueueGaps>
}

/**
 * Returns the bounds of a topic's queues from the brokers' statistics. Unlike GET_MAX_OFFSET, this
 * works without a leader. They are fetched on first use.
 */
export function queueBoundsOf(source: ClusterSource, topic: string): QueueBounds {
  const { messages } = source.admin
  let request: Promise<ReadonlyMap<string, TopicOffset>> | null = null
  const known = async (queue: MessageQueue): Promise<TopicOffset | undefined> => {
    request ??= offsetsOf(source, topic)
    return (await request).get(queueKey(queue))
  }
  // The bounds of static topics are unknown: their brokers use other offsets.
  return {
    min: async queue => (await known(queue))?.minOffset ?? (await messages.minOffset(queue)),
    max: async queue => (await known(queue))?.maxOffset ?? (await messages.maxOffset(queue)),
    gaps: async queue => gapsOf((await known(queue)) ?? {})
  }
}

async function offsetsOf(
  source: ClusterSource,
  topic: string
): Promise<ReadonlyMap<string, TopicOffset>> {
  const offsets = new Map<string, TopicOffset>()
  for (const { address } of await source.topicConfigs(topic))
    for (const [queue, each] of (await source.admin.topics.stats(address, topic)).offsetTable)
      offsets.set(queueKey(queue), each)
  return offsets
}
