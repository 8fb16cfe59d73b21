/** How pulls pass the gaps in a queue's offsets (R-F7, R-F8). */
import {
  COPYING_GROUP,
  GATEWAY_GROUP,
  OWN_LANGUAGE,
  PullSysFlag,
  TOOLS_GROUP
} from '../../../protocol/index.ts'
import type { Store } from '../../../store/index.ts'
import type { ConsumerTable } from '../../metadata/clients/index.ts'
import { aliasGaps } from '../../metadata/offsets/index.ts'
import type { Pull } from './pull.ts'

interface Bounds {
  nextBeginOffset: number
  minOffset: number
  maxOffset: number
}

/** Replaces the aliases in a pull, and records which ones its response must use. */
export function unalias(pull: Pull, store: Store): void {
  const gaps = aliasGaps(store, pull.topic, pull.queueId)
  const offset = gaps.unalias(pull.offset)
  pull.isAliased = offset !== pull.offset
  pull.passedGapEnd = gaps.passedEnd(pull.offset)
  pull.offset = offset
  pull.commitOffset = gaps.unalias(pull.commitOffset)
}

/** Returns whether the response skips gaps, for a reader that compares its offsets with the end. */
function spansGaps({ group, part, isAliased, language, sysFlag }: Pull): boolean {
  const isTool = group === TOOLS_GROUP || group === COPYING_GROUP || group === GATEWAY_GROUP
  const isOwnScan = language === OWN_LANGUAGE && (sysFlag & PullSysFlag.suspend) === 0
  return part !== null || ((isTool || isOwnScan) && !isAliased)
}

/** Returns `PullRequest.spansGapsUntil`, so that the offsets in a response are consecutive. */
export function spansGapsUntil(pull: Pull): number | undefined {
  return spansGaps(pull) ? undefined : Math.max(pull.offset, pull.passedGapEnd)
}

/**
 * Returns whether the reader may rely on getting the very offset that it asks for, as Spark does.
 * The others continue at `nextBeginOffset`, and push consumers would pause after a rejection.
 */
export function countsOffsets(pull: Pull, consumers: ConsumerTable): boolean {
  if (spansGaps(pull) || pull.isLite || pull.language === OWN_LANGUAGE) return false
  if ((pull.sysFlag & PullSysFlag.suspend) === 0) return true
  if ((pull.sysFlag & PullSysFlag.subscription) === 0) return false
  return consumers.find(pull.group)?.consumeType !== 'CONSUME_PASSIVELY'
}

/** Rewrites a response's offsets, so that their distances from the reader's count messages. */
export function hideGaps(head: Bounds, pull: Pull, store: Store): void {
  if (spansGaps(pull)) return
  const gaps = store.tables.gaps.of(pull.topic, pull.queueId)
  const next = head.nextBeginOffset
  if (pull.isAliased) head.nextBeginOffset = gaps.aliasOf(next, pull.passedGapEnd)
  head.minOffset = gaps.aliasOf(head.minOffset, pull.passedGapEnd)
  if (next < head.maxOffset)
    head.maxOffset = head.nextBeginOffset + gaps.count(next, head.maxOffset)
}
