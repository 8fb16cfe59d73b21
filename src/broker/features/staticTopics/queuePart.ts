import {
  logicalOffset,
  type QueueMapping,
  ResponseCode,
  type Segment
} from '../../../protocol/index.ts'

/** The segment of a logical queue that a pull reads. */
export interface QueuePart {
  readonly segment: Segment
  readonly isFirst: boolean
  /** Logical offset of the next segment; null if this one may still grow. */
  readonly nextOffset: number | null
  /** Logical end of the queue as far as this group knows it. */
  readonly endOffset: number
  readonly mapping: QueueMapping
}

/** The offsets in a pull's response. */
interface Positions {
  readonly code: number
  readonly nextBeginOffset: number
  readonly minOffset: number
  readonly maxOffset: number
}

/**
 * Translates the response to a pull at `offset` of a segment into one for the logical queue
 * (`PullMessageProcessor.rewriteResponseForStaticTopic`). At the end of a closed segment, clients
 * continue with the next one.
 */
export function logicalResponse(
  { code, nextBeginOffset, minOffset, maxOffset }: Positions,
  { segment, isFirst, nextOffset, endOffset }: QueuePart,
  offset: number
): Positions & { offsetDelta: number } {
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
