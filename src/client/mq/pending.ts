import type { PendingMessage } from '../admin/jobStates.ts'
import type { QueuedMessage } from '../admin/queuedJobs.ts'
import { type AnyTopic, type OutputOf, valueOrNull } from './topic.ts'

/** A delayed or retrying message of a typed topic. */
export interface PendingValue<Value> extends PendingMessage {
  /** Null if `message` is null, or does not match the topic's schema. */
  readonly value: Value | null
}

/** A waiting or running message of a typed topic. */
export interface QueuedValue<Value> extends QueuedMessage {
  /** Null if `message` is null, or does not match the topic's schema. */
  readonly value: Value | null
}

export function withValues<T extends AnyTopic, Entry extends Pick<PendingMessage, 'message'>>(
  topic: T,
  pending: readonly Entry[]
): Promise<(Entry & { value: OutputOf<T> | null })[]> {
  return Promise.all(
    pending.map(async each => ({ ...each, value: await valueOrNull(topic, each.message) }))
  )
}
