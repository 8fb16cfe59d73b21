import { RETRY_PREFIX, RequestCode } from '../../protocol/index.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import type { ConsumeFrom } from '../consume/consumerOptions.ts'
import { offsetByTime, queueEdge } from './offsets.ts'

/** Returns the start position of a group in a queue without a committed offset. */
export async function startOffset(
  instance: ClientInstance,
  queue: MessageQueue,
  from: ConsumeFrom
): Promise<number> {
  const isRetry = queue.topic.startsWith(RETRY_PREFIX)
  if (from === 'first' || (from === 'last' && isRetry)) return 0
  if (from === 'last' || isRetry) return queueEdge(instance, RequestCode.GET_MAX_OFFSET, queue)
  return offsetByTime(instance, queue, from.timestampMs)
}

/** Most by which the clocks of gateways and brokers should differ, ms. */
export const CLOCK_SLACK_MS = 10_000

/**
 * Returns the start position of a gateway's subscription in a queue: the end, or the first message
 * stored since `sinceMs`, ms since 1970 by the gateway's clock.
 */
export function subscriptionStart(
  instance: ClientInstance,
  queue: MessageQueue,
  sinceMs: number | null
): Promise<number> {
  return sinceMs === null
    ? queueEdge(instance, RequestCode.GET_MAX_OFFSET, queue)
    : offsetByTime(instance, queue, sinceMs - CLOCK_SLACK_MS)
}
