/** How pulls pass the gaps in a queue's offsets (R-F7, R-F8). */
import {
  type ClientVersion,
  COPYING_GROUP,
  GATEWAY_GROUP,
  isOwnClient,
  PullSysFlag,
  TOOLS_GROUP
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { Store } from '../../../store/index.ts'
import type { ConsumerTable } from '../clients/consumers.ts'
import { aliasGaps } from './aliases.ts'

/** The state of one pull's translation. */
export interface PullNumbering {
  /** Whether the client's offset is an alias (R-F7). */
  isAliased: boolean
  /** `QueueGaps.passedEnd` of the client's offset. */
  passedGapEnd: number
  /** First offset of the epoch in which the leader has checked its offset; -1 before. */
  checkedEpoch: number
}

/** The part of a pull that decides how its offsets are translated. */
export interface QueuePull extends ClientVersion {
  readonly connection: Connection
  readonly sysFlag: number
  readonly isLite: boolean
  readonly group: string
  readonly topic: string
  readonly queueId: number
  /** Null unless it reads a part of a logical queue. */
  readonly part: object | null
  offset: number
  commitOffset: number
  readonly numbering: PullNumbering
}

export interface Bounds {
  nextBeginOffset: number
  minOffset: number
  maxOffset: number
}

/** Returns how the reader numbers the messages in its response; null if it does as the queue. */
export function messageOffsets(pull: QueuePull, store: Store): ((offset: number) => number) | null {
  if (!pull.numbering.isAliased) return null
  const gaps = aliasGaps(store, pull.topic, pull.queueId)
  return offset => gaps.aliasOf(offset, pull.numbering.passedGapEnd)
}

/** Returns where a reader continues whose offset is in a gap; otherwise the offset itself. */
export function gapEndOf({ topic, queueId, offset }: QueuePull, store: Store): number {
  const next = store.queues.resolve(topic, queueId, offset)
  const end = store.queues.maxOffset(topic, queueId)
  if (next !== end) return next
  return aliasGaps(store, topic, queueId).aliasOf(end)
}

/** Replaces the aliases in a pull, and records which ones its response must use. */
export function unalias(pull: QueuePull, store: Store): void {
  const gaps = aliasGaps(store, pull.topic, pull.queueId)
  const offset = gaps.unalias(pull.offset)
  pull.numbering.isAliased = offset !== pull.offset
  pull.numbering.passedGapEnd = gaps.passedEnd(pull.offset)
  pull.offset = offset
  pull.commitOffset = gaps.unalias(pull.commitOffset)
}

/**
 * Makes the response use the nearest aliases ahead of the client's offset. Those of a later gap may
 * be beyond the end of the batch that it has planned, and it would continue at that end.
 */
export function useAliases({ topic, queueId, offset, numbering }: QueuePull, store: Store): void {
  const { list } = aliasGaps(store, topic, queueId)
  numbering.isAliased = true
  numbering.passedGapEnd = (list.find(([, to]) => to > offset) ?? list.at(-1))?.[1] ?? 0
}

/** Returns whether unrelated readers share the group, so that it has no position of its own. */
export function isToolGroup(group: string): boolean {
  return group === TOOLS_GROUP || group === COPYING_GROUP || group === GATEWAY_GROUP
}

/** Returns whether the response skips gaps, for a reader that compares its offsets with the end. */
function spansGaps(pull: QueuePull): boolean {
  const { group, part, numbering, sysFlag } = pull
  const isOwnScan = isOwnClient(pull) && (sysFlag & PullSysFlag.suspend) === 0
  return part !== null || ((isToolGroup(group) || isOwnScan) && !numbering.isAliased)
}

/** Returns `PullRequest.spansGapsUntil`, so that the offsets in a response are consecutive. */
export function spansGapsUntil(pull: QueuePull): number | undefined {
  return spansGaps(pull) ? undefined : Math.max(pull.offset, pull.numbering.passedGapEnd)
}

/**
 * Returns whether the reader may rely on getting the very offset that it asks for, as Spark does.
 * The others continue at `nextBeginOffset`, and push consumers would pause after a rejection.
 */
export function countsOffsets(pull: QueuePull, consumers: ConsumerTable): boolean {
  if (spansGaps(pull) || pull.isLite || isOwnClient(pull)) return false
  if ((pull.sysFlag & PullSysFlag.suspend) === 0) return true
  if ((pull.sysFlag & PullSysFlag.subscription) === 0) return false
  return consumers.find(pull.group)?.consumeType !== 'CONSUME_PASSIVELY'
}

/** Rewrites a response's offsets, so that their distances from the reader's count messages. */
export function hideGaps(head: Bounds, pull: QueuePull, store: Store): void {
  if (spansGaps(pull)) return
  const gaps = aliasGaps(store, pull.topic, pull.queueId)
  const next = head.nextBeginOffset
  if (pull.numbering.isAliased)
    head.nextBeginOffset = gaps.aliasOf(next, pull.numbering.passedGapEnd)
  head.minOffset = gaps.aliasOf(head.minOffset, pull.numbering.passedGapEnd)
  head.maxOffset =
    next < head.maxOffset
      ? head.nextBeginOffset +
        store.tables.gaps.of(pull.topic, pull.queueId).count(next, head.maxOffset)
      : Math.max(head.minOffset, gaps.aliasOf(head.maxOffset, pull.numbering.passedGapEnd))
}
