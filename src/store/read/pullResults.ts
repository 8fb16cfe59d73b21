/**
 * Results of pulls without messages, with the next offsets of RocketMQ's
 * `DefaultMessageStore.getMessage`.
 */
import { type PullResult, PullStatus } from './pull.ts'
import type { ReadableQueue } from './readableQueues.ts'

export function boundaryStatus(
  queue: ReadableQueue | undefined,
  offset: number
): PullStatus | null {
  if (queue === undefined || queue.maxOffset === 0) return PullStatus.NO_MESSAGE_IN_QUEUE
  if (!Number.isSafeInteger(offset) || offset < queue.minOffset) return PullStatus.OFFSET_TOO_SMALL
  if (offset === queue.maxOffset) return PullStatus.OFFSET_OVERFLOW_ONE
  if (offset > queue.maxOffset) return PullStatus.OFFSET_OVERFLOW_BADLY
  return null
}

export function boundaryResult(
  status: PullStatus,
  queue: ReadableQueue | undefined,
  offset: number
): PullResult {
  switch (status) {
    case PullStatus.OFFSET_TOO_SMALL:
      return emptyResult(status, queue, queue?.minOffset ?? 0)
    case PullStatus.OFFSET_OVERFLOW_BADLY:
      return emptyResult(status, queue, queue?.maxOffset ?? 0)
    case PullStatus.OFFSET_OVERFLOW_ONE:
      return emptyResult(status, queue, offset)
    default:
      return emptyResult(status, queue, 0)
  }
}

/** Returns the result of a pull at the offset `first` whose reservation was denied. */
export function noMemory(queue: ReadableQueue, { first }: { readonly first: number }): PullResult {
  return emptyResult(PullStatus.NO_MEMORY, queue, first)
}

export function emptyResult(
  status: PullStatus,
  queue: ReadableQueue | undefined,
  nextBeginOffset: number
): PullResult {
  return {
    status,
    nextBeginOffset,
    minOffset: queue?.minOffset ?? 0,
    maxOffset: queue?.maxOffset ?? 0,
    chunks: [],
    bytes: 0,
    messageCount: 0,
    behindBytes: 0,
    lastStoreTimestamp: 0
  }
}
