import { RETRY_PREFIX, RequestCode } from '../../protocol/index.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { offsetByTime, queryBoundaryOffset } from './offsets.ts'

/**
 * Start position of a group in a queue without a committed offset. A queue that still starts at 0
 * is always read from there.
 */
export type ConsumeFrom = 'last' | 'first' | { readonly timestampMs: number }

/** Returns the offset at which a group starts in a queue where it has no committed offset. */
export async function startOffset(
  instance: ClientInstance,
  queue: MessageQueue,
  from: ConsumeFrom
): Promise<number> {
  const isRetry = queue.topic.startsWith(RETRY_PREFIX)
  if (from === 'first' || (from === 'last' && isRetry)) return 0
  if (from === 'last' || isRetry)
    return queryBoundaryOffset(instance, RequestCode.GET_MAX_OFFSET, queue)
  return offsetByTime(instance, queue, from.timestampMs)
}
