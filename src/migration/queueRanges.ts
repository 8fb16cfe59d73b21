import type { TopicSettings } from '../store/index.ts'
import type { SharedSettings } from './files/sourceSettings.ts'

/** The offsets of a queue's messages. */
export interface QueueRange {
  readonly first: number
  /** One past the last message. */
  readonly end: number
}

/** By queue id. */
export type TopicRanges = ReadonlyMap<number, QueueRange>

export const EMPTY_QUEUE: QueueRange = { first: 0, end: 0 }

export function queueCount({ readQueueNums, writeQueueNums }: TopicSettings): number {
  return Math.max(readQueueNums, writeQueueNums)
}

/**
 * Returns the ids of each topic's queues. A topic that was shrunk keeps its other queues, and shows
 * them again when it grows. Consumer offsets and `more` reveal those.
 */
export function queueIdsOf(
  { topics, offsets }: Pick<SharedSettings, 'topics' | 'offsets'>,
  more: (topic: string) => Iterable<number>
): Map<string, Set<number>> {
  const ids = new Map<string, Set<number>>()
  for (const [name, topic] of topics)
    ids.set(name, new Set([...Array(queueCount(topic)).keys(), ...more(name)]))
  for (const { topic, queueId } of offsets) ids.get(topic)?.add(queueId)
  return ids
}
