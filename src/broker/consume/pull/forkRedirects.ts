/** Moves the readers that a fork has left at an offset of no message, or of a lost one. */
import { ResponseCode, TOOLS_GROUP } from '../../../protocol/index.ts'
import { PullStatus } from '../../../store/index.ts'
import type { ConsumeContext } from '../context.ts'
import { countsOffsets, gapEndOf, isInOwnGap } from './gaps.ts'
import type { Pull } from './pull.ts'

type Needs = Pick<ConsumeContext, 'store' | 'offsets' | 'consumers'>

/** A response without messages: the client continues at `offset`. */
export type Redirect = readonly [code: number, remark: string, offset: number, minOffset?: number]

/** Returns null if the pull may read. After a promise, it must be checked again. */
export function forkRedirect(pull: Pull, broker: Needs): Redirect | Promise<void> | null {
  return fromLostTail(pull, broker) ?? ofSpark(pull, broker) ?? outOfGap(pull, broker)
}

/** Reports an offset that this log never assigned, and moves its reader back (R-F3, R-F10). */
function fromLostTail(pull: Pull, { offsets, store }: Needs): Redirect | null {
  const { lastEpoch } = store.tables.denseForks
  if (pull.checkedEpoch === lastEpoch || pull.group === TOOLS_GROUP) return null
  pull.checkedEpoch = lastEpoch
  const stored = offsets.fallback(pull)
  if (stored === null) {
    offsets.moved.check(pull, pull.connection.remoteAddress)
    return null
  }
  offsets.moved.record(pull, pull.connection.remoteAddress, stored, 'fork')
  return [ResponseCode.PULL_OFFSET_MOVED, 'OTHER_BRANCH', stored]
}

/** Ends a batch of Spark that reaches into the lost tail (R-F11). */
function ofSpark(pull: Pull, { offsets }: Needs): Redirect | Promise<void> | null {
  const verdict = offsets.spark.check(pull)
  if (verdict === null || verdict instanceof Promise) return verdict
  const { kind, backTo } = verdict
  offsets.moved.record(pull, pull.connection.remoteAddress, backTo, 'fork')
  return kind === 'lost' ? [ResponseCode.PULL_OFFSET_MOVED, 'OTHER_BRANCH', backTo] : null
}

/** Moves a gateway (R-F12) or a counting reader (R-F8) to the end of its gap. */
function outOfGap(pull: Pull, { store, consumers }: Needs): Redirect | null {
  if (store.tables.epochs.current === null) return null
  if (isInOwnGap(pull, store))
    return [ResponseCode.PULL_RETRY_IMMEDIATELY, PullStatus.NO_MATCHED_MESSAGE, pull.offset]
  if (!countsOffsets(pull, consumers)) return null
  const next = gapEndOf(pull, store)
  if (!(next > pull.offset)) return null
  // Spark continues at the lowest offset of the response.
  const first = Math.max(next, store.queues.minOffset(pull.topic, pull.queueId))
  return [ResponseCode.PULL_OFFSET_MOVED, PullStatus.OFFSET_TOO_SMALL, first, first]
}
