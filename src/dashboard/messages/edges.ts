import { nullOnClientError } from '../../admin/index.ts'
import { type MessageQueue, queueKey, type TopicOffset } from '../../client/index.ts'
import { gapsOf, type QueueGaps } from '../../protocol/index.ts'
import type { ClusterSource } from '../source.ts'

/** The first offset of a queue, and the offset after its last message. */
export interface QueueBounds {
  min(queue: MessageQueue): Promise<number>
  max(queue: MessageQueue): Promise<number>
  gaps(queue: MessageQueue): Promise<QueueGaps>
  /** Returns the offset of the first message that was stored at this time or later. */
  atTime(queue: MessageQueue, wallMs: number): Promise<number>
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
  const bounds: QueueBounds = {
    min: async queue => (await known(queue))?.minOffset ?? (await messages.minOffset(queue)),
    max: async queue => (await known(queue))?.maxOffset ?? (await messages.maxOffset(queue)),
    gaps: async queue => gapsOf((await known(queue)) ?? {}),
    async atTime(queue, wallMs) {
      const { leaderless } = await source.unhealthy()
      const offset = leaderless.includes(queue.brokerName)
        ? null
        : await messages.offsetByTime(queue, wallMs).catch(nullOnClientError)
      return offset ?? (await bisect(source, queue, bounds, wallMs))
    }
  }
  return bounds
}

/** Finds the offset for a time with pulls, which unlike a search need no leader. */
async function bisect(
  { admin }: ClusterSource,
  queue: MessageQueue,
  bounds: QueueBounds,
  wallMs: number
): Promise<number> {
  let [low, high] = await Promise.all([bounds.min(queue), bounds.max(queue)])
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const { messages, nextOffset } = await admin.messages.pull(queue, middle, { maxMessages: 1 })
    const [message] = messages
    const isOlder = message === undefined ? nextOffset > middle : message.storeTimestamp < wallMs
    if (isOlder) low = Math.min(high, nextOffset)
    else high = middle
  }
  return low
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
