import { javaHashOfBytes } from '../protocol/index.ts'
import type { StoredMessageView } from './storedMessageView.ts'

export const SCHEDULE_TOPIC = 'SCHEDULE_TOPIC_XXXX'

/**
 * Returns the third field of a message's unit: the hash of its tag, or its due time if it is
 * delayed. Its properties must have been scanned.
 */
export function tagsCodeOf(
  message: StoredMessageView,
  queue: { readonly topic: string; readonly queueId: number },
  delayLevelsMs: readonly number[]
): number {
  if (queue.topic !== SCHEDULE_TOPIC) return tagsHash(message)
  return message.storeTimestamp + levelDelayMs(queue.queueId, delayLevelsMs)
}

/** Returns the delay of the messages in a queue of the schedule topic. */
export function levelDelayMs(queueId: number, delayLevelsMs: readonly number[]): number {
  return delayLevelsMs[Math.min(queueId, delayLevelsMs.length - 1)] ?? 0
}

/** Returns the hash of the message's tag; 0 without one. */
export function tagsHash({ bytes, tagsStart, tagsEnd }: StoredMessageView): number {
  return tagsStart === tagsEnd ? 0 : javaHashOfBytes(bytes, tagsStart, tagsEnd)
}
