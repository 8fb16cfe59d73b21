import { ResponseCode } from '../../../protocol/index.ts'
import { PullStatus } from '../../../store/index.ts'

/** Returns RocketMQ's response code for a read at `offset` (`PullMessageProcessor`). */
export function pullCode(status: PullStatus, offset: number): number {
  switch (status) {
    case PullStatus.FOUND:
      return ResponseCode.SUCCESS
    case PullStatus.NO_MATCHED_MESSAGE:
    case PullStatus.MESSAGE_WAS_REMOVING:
    case PullStatus.NO_MEMORY:
      return ResponseCode.PULL_RETRY_IMMEDIATELY
    case PullStatus.NO_MESSAGE_IN_QUEUE:
      return offset === 0 ? ResponseCode.PULL_NOT_FOUND : ResponseCode.PULL_OFFSET_MOVED
    case PullStatus.OFFSET_OVERFLOW_ONE:
      return ResponseCode.PULL_NOT_FOUND
    case PullStatus.OFFSET_OVERFLOW_BADLY:
    case PullStatus.OFFSET_TOO_SMALL:
      return ResponseCode.PULL_OFFSET_MOVED
  }
}
