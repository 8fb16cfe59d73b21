import {
  decodeStoredMessage,
  MessageProperty,
  RETRY_PREFIX,
  type StoredMessage
} from '../../../protocol/index.ts'
import type { Lookups } from '../../read/lookups.ts'
import { TIMER_TOPIC, type TimerRef } from './timers.ts'

/** Maximum number of messages that one search returns. */
const FOUND_MAX = 1_000

/**
 * Finds the chosen messages in the timer topic with this topic and UNIQ_KEY, including those that
 * are no longer pending. A producer may give any number of messages one UNIQ_KEY, so `isChosen`
 * must tell them apart. Resolves to null if an unreadable message may be among them.
 */
export async function findTimers(
  lookups: Lookups,
  topic: string,
  uniqueKey: string,
  isChosen: (message: StoredMessage) => boolean
): Promise<(TimerRef & { properties: ReadonlyMap<string, string> })[] | null> {
  const found: (TimerRef & { properties: ReadonlyMap<string, string> })[] = []
  const { unreadable } = await lookups.query({
    topic: TIMER_TOPIC,
    // A retry is indexed by the topic of the failed message.
    origin: topic.startsWith(RETRY_PREFIX) ? undefined : topic,
    key: uniqueKey,
    maxMessages: FOUND_MAX,
    visit(bytes) {
      const message = decodeStoredMessage(bytes)
      const { physicalOffset: position, properties } = message
      const isFound =
        properties.get(MessageProperty.UNIQ_KEY) === uniqueKey &&
        properties.get(MessageProperty.REAL_TOPIC) === topic &&
        isChosen(message)
      const dueMs = Number(properties.get(MessageProperty.TIMER_DELIVER_MS))
      if (isFound) found.push({ dueMs, position, properties })
      return isFound
    }
  })
  return unreadable > 0 ? null : found
}
