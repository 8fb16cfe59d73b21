import {
  decodeStoredMessages,
  isGroupTopic,
  isLightQueue,
  liteTopicOf,
  MessageProperty
} from '../../../../protocol/index.ts'
import { LIGHT_QUEUES, type Store } from '../../../../store/index.ts'

/** The newest messages of each queue that are read. */
const SAMPLE_MESSAGES = 32
/** A topic with a smaller share of their bytes merely has an occasional failure. */
const SOURCE_FRACTION = 1 / 8

/**
 * Resolves to the topics from which most of the newest retries, dead letters or abandoned
 * transactions in `topic` have come, named like `Debt.topic`. Rejects if they cannot be read.
 */
export async function recentSources(store: Store, topic: string): Promise<string[]> {
  const property = isGroupTopic(topic) ? MessageProperty.RETRY_TOPIC : MessageProperty.REAL_TOPIC
  const bytesBySource = new Map<string, number>()
  let totalBytes = 0
  for (const queueId of store.queues.queueIds(topic)) {
    const offset = Math.max(
      store.queues.minOffset(topic, queueId),
      store.queues.maxOffset(topic, queueId) - SAMPLE_MESSAGES
    )
    const request = { topic, queueId, offset, group: '', tagHashes: null }
    const { chunks } = await store.reader.pull({ ...request, maxMessages: SAMPLE_MESSAGES })
    for (const { properties, totalSize } of decodeStoredMessages(Buffer.concat(chunks))) {
      const name = properties.get(property)
      if (name === undefined) continue
      const source = isLightQueue(name) ? (liteTopicOf(name)?.parent ?? LIGHT_QUEUES) : name
      bytesBySource.set(source, (bytesBySource.get(source) ?? 0) + totalSize)
      totalBytes += totalSize
    }
  }
  // If many topics fail alike, none has a large share.
  const bytesMin = totalBytes * Math.min(SOURCE_FRACTION, 1 / bytesBySource.size)
  return [...bytesBySource].flatMap(([source, bytes]) => (bytes >= bytesMin ? source : []))
}
