import { decodeStoredMessage, MessageProperty, RETRY_PREFIX } from '../../protocol/index.ts'
import { TIMER_TOPIC, type TimerRef } from '../timers/timers.ts'
import type { Lookups } from './lookups.ts'

/** Maximum number of messages with one UNIQ_KEY. A producer that retried a send creates several. */
const CANDIDATES_MAX = 32

/**
 * Finds the messages in the timer topic with this topic and UNIQ_KEY, including those that are no
 * longer pending. Resolves to null if an unreadable message may be among them.
 */
export async function findTimers(
  lookups: Lookups,
  topic: string,
  uniqueKey: string
): Promise<(TimerRef & { properties: ReadonlyMap<string, string> })[] | null> {
  const { messages, unreadable } = await lookups.query({
    topic: TIMER_TOPIC,
    // A retry is indexed by the topic of the failed message.
    origin: topic.startsWith(RETRY_PREFIX) ? undefined : topic,
    key: uniqueKey,
    maxMessages: CANDIDATES_MAX,
    beginTimestamp: 0,
    endTimestamp: Number.MAX_SAFE_INTEGER
  })
  if (unreadable > 0) return null
  return messages
    .map(bytes => decodeStoredMessage(bytes))
    .filter(
      ({ properties }) =>
        properties.get(MessageProperty.UNIQ_KEY) === uniqueKey &&
        properties.get(MessageProperty.REAL_TOPIC) === topic
    )
    .map(({ physicalOffset, properties }) => ({
      dueMs: Number(properties.get(MessageProperty.TIMER_DELIVER_MS)),
      position: physicalOffset,
      properties
    }))
}
