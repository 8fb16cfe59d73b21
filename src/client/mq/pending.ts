import type { PendingMessage } from '../admin/jobStates.ts'
import { type AnyTopic, decodeFrom, type OutputOf } from './topic.ts'

/** A delayed or retrying message of a typed topic. */
export interface PendingValue<Value> extends PendingMessage {
  /** Null if `message` is null, or does not match the topic's schema. */
  readonly value: Value | null
}

export function withValues<T extends AnyTopic>(
  topic: T,
  pending: readonly PendingMessage[]
): Promise<PendingValue<OutputOf<T>>[]> {
  const schema = typeof topic === 'string' ? null : topic.schema
  const read = async ({ message }: PendingMessage): Promise<unknown> =>
    message === null ? null : decodeFrom(schema, message)
  return Promise.all(
    pending.map(async each => ({
      ...each,
      value: (await read(each).catch(() => null)) as OutputOf<T> | null
    }))
  )
}
