import { logicalOffset, ResponseCode, type Segment } from '../../../protocol/index.ts'
import type { PullPositions } from '../../core/consumeHooks.ts'

/** The segment of a logical queue that a pull reads. */
export interface SegmentPart {
  readonly segment: Segment
  readonly isFirst: boolean
  /** Logical offset of the next segment; null if this one may still grow. */
  readonly nextOffset: number | null
  /** Logical end of the queue as far as this group knows it. */
  readonly endOffset: number
}

/**
 * Translates the response to a pull at `offset` of a segment into one for the logical queue
 * (`PullMessageProcessor.rewriteResponseForStaticTopic`). At the end of a closed segment, clients
 * continue with the next one.
 */
export function logicalResponse(
  { code, nextBeginOffset, minOffset, maxOffset }: PullPositions,
  { segment, isFirst, nextOffset, endOffset }: SegmentPart,
  offset: number
): PullPositions & { offsetDelta: number } {
  const positions = {
    minOffset: logicalOffset(segment, minOffset),
    maxOffset: Math.max(endOffset, logicalOffset(segment, maxOffset)),
    offsetDelta: segment.logicOffset - segment.startOffset
  }
  const isOver = offset >= maxOffset || minOffset >= maxOffset
  if (code !== ResponseCode.SUCCESS && nextOffset !== null && isOver)
    return { ...positions, code: ResponseCode.PULL_RETRY_IMMEDIATELY, nextBeginOffset: nextOffset }
  // The queue has lost messages only at its beginning; elsewhere the rest of a segment follows.
  const isGap = code === ResponseCode.PULL_OFFSET_MOVED && !isFirst && offset < minOffset
  return {
    ...positions,
    code: isGap ? ResponseCode.PULL_RETRY_IMMEDIATELY : code,
    nextBeginOffset: logicalOffset(segment, nextBeginOffset)
  }
}
