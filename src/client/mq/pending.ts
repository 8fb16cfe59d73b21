import type { PendingMessage } from '../admin/jobStates.ts'
import type { QueuedMessage } from '../admin/queuedJobs.ts'
import { type AnyTopic, decodeFrom, type OutputOf } from './topic.ts'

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
  const schema = typeof topic === 'string' ? null : topic.schema
  const read = async ({ message }: Entry): Promise<unknown> =>
    message === null ? null : decodeFrom(schema, message)
  return Promise.all(
    pending.map(async each => ({
      ...each,
      value: (await read(each).catch(() => null)) as OutputOf<T> | null
    }))
  )
}
