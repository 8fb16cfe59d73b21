/**
 * One round of the leader's retention on the disks. The log is trimmed for four reasons:
 *
 *  - Its oldest segments have outlived the broker's retention.
 *  - The disks are short of space, so some topics give up messages (decision.ts).
 *  - Most of its oldest segments have expired by their topics' own retention.
 *  - The disks are filling, and its oldest segments would mostly be kept. They are moved ahead of
 *    need, because that frees nothing, and would take too long once space is short.
 */
import type { SegmentInfo } from '../../raft/index.ts'
import type { Debt } from './debts.ts'
import { chooseSacrifices, type Sacrifice } from './decision.ts'
import { Plan, type PlanContext } from './plan.ts'
import type { Survey } from './survey.ts'
import type { TrimLimits } from './trimLimits.ts'

/** Maximum number of segments deleted in one pass, as in RocketMQ, unless the disk needs more. */
const SEGMENTS_PER_PASS = 10
/** Fraction of the capacity above which segments are moved ahead of need. */
const AHEAD_FROM_FRACTION = 0.6
/** Fraction of those segments that must be kept for that. */
const AHEAD_KEPT_FRACTION = 0.75

export interface CleanupContext extends PlanContext {
  readonly limits: TrimLimits
  /** Whether messages can be moved. Otherwise the log stays from its first kept message on. */
  readonly canMove: boolean
  /** Bytes that must be freed; 0 if the disks have enough space. */
  readonly neededBytes: number
  /** Whether the files of other programs fill the disk. Only expired messages yield to those. */
  readonly isCrowded: boolean
  readonly segmentBytes: number
  /** Sizes of the log and of the moved messages, and the size that both together may have. */
  readonly logBytes: number
  readonly movedBytes: number
  readonly capacityBytes: number
  /** Position of the first message that must be relocated before its segment is deleted. */
  readonly pinned: number
  /** Estimated size of all such messages. */
  readonly pinnedBytes: number
}

export interface Cleanup {
  readonly plan: Plan
  /** The position before which the sacrifices are deleted. */
  readonly cut: number
  /** The segment with which the log is to begin; undefined to leave it as it is. */
  readonly start: SegmentInfo | undefined
  /** Where the log could begin if nothing were pinned. */
  readonly target: number
}

export async function planCleanup(context: CleanupContext): Promise<Cleanup> {
  const { limits, canMove, neededBytes, isCrowded, expiredEnd, pinned, moved } = context
  const starts = limits.starts.map(({ firstPosition }) => firstPosition)
  const cuts = [...moved.map(({ end }) => end).filter(end => end <= context.logStart), ...starts]
  const usual = starts.filter(position => position <= Math.min(limits.storedUntil, limits.heldFrom))
  const capped = usual.slice(0, SEGMENTS_PER_PASS)
  let plan = new Plan(context)
  let cut = 0
  if (neededBytes > 0) {
    plan = new Plan(context, canMove ? sacrificesFor(context, neededBytes) : everything(context))
    cut = await plan.cutFor(neededBytes, cuts)
  } else if (isCrowded) {
    plan = new Plan(context, everything(context))
    cut = await plan.cutFor(
      1,
      cuts.filter(each => each <= expiredEnd)
    )
  }
  let target = Math.max(cut, capped.findLast(position => position <= expiredEnd) ?? 0)
  if (canMove && cut === 0) {
    const ahead = Math.min(await aheadCut(context, usual), capped.at(-1) ?? 0)
    target = Math.max(target, await earlyCut(plan, context, usual), ahead)
  }
  if (!canMove) target = await plan.firstKept(cut, target)
  target = limits.startBefore(target)?.firstPosition ?? 0
  return { plan, cut, start: limits.startBefore(Math.min(target, pinned)), target }
}

/** Returns the messages in flight that are relocated instead of moved. */
export function straysOf(
  { debts, topics }: Survey,
  canMove: boolean,
  endPosition: number,
  nearBytes: number
): Debt[] {
  const movable = new Set(canMove ? topics.map(({ topic }) => topic) : [])
  const unmovable = debts.filter(({ kind, topic }) => kind === 'inFlight' && !movable.has(topic))
  return [...unmovable, ...strayPops(debts, endPosition, nearBytes)]
}

/**
 * Returns the popped messages that are far behind. As a debt, one job that runs for hours would
 * keep all later messages of its queue. Those near their group's backlog are moved with it.
 */
function strayPops(debts: readonly Debt[], endPosition: number, nearBytes: number): Debt[] {
  const keyOf = ({ topic, queueId, group }: Debt): string => `${topic} ${queueId} ${group}`
  const backlogs = new Map<string, number>()
  for (const debt of debts) if (debt.kind === 'group') backlogs.set(keyOf(debt), debt.position)
  return debts.filter(
    debt =>
      debt.kind === 'inFlight' &&
      (backlogs.get(keyOf(debt)) ?? endPosition) - debt.position > nearBytes
  )
}

function sacrificesFor(context: CleanupContext, neededBytes: number): Map<string, Sacrifice> {
  const { survey, logBytes, movedBytes, segmentBytes } = context
  const unusedBytes = survey.topics.reduce(
    (left, { expired, idle, departed, owed }) => left - expired - idle - departed - owed,
    logBytes + movedBytes
  )
  // Up to a segment of what a class has may lie in the last one, which cannot be deleted.
  const shortage = { neededBytes: Math.max(neededBytes, segmentBytes), logBytes, unusedBytes }
  return chooseSacrifices(survey.topics, { ...shortage, unusedBytes: Math.max(0, unusedBytes) })
}

/** A log from which nothing can be moved loses whole segments, with all that is not owed. */
function everything({ survey }: CleanupContext): Map<string, Sacrifice> {
  return new Map(survey.topics.map(({ topic }) => [topic, 'departed']))
}

/** Resolves to a cut before which at least half of the log has expired; 0 if there is none. */
async function earlyCut(
  plan: Plan,
  { survey, logStart }: CleanupContext,
  starts: readonly number[]
): Promise<number> {
  let expiredEnd = 0
  for (const { expired, queues } of survey.topics)
    for (const queue of expired > 0 ? queues : [])
      expiredEnd = Math.max(expiredEnd, queue.expiredEnd)
  if (expiredEnd <= logStart) return 0
  const beyond = starts.findIndex(position => position >= expiredEnd)
  for (let count = beyond < 0 ? starts.length : beyond + 1; count > 0; count >>= 1) {
    const cut = starts[count - 1]!
    if (2 * (await plan.expiredBytes(cut)) >= cut - logStart) return cut
  }
  return 0
}

/**
 * Resolves to the end of the segments that a shortage would mostly keep; 0 if there are none. They
 * are judged together, because a few consumed segments must not hide a large backlog after them.
 * The log stays as long as the free space, so that a member which was away need not copy it all.
 */
async function aheadCut(context: CleanupContext, starts: readonly number[]): Promise<number> {
  const { logBytes, movedBytes, pinnedBytes, capacityBytes, logStart } = context
  const freeBytes = capacityBytes - logBytes - movedBytes
  if (!(capacityBytes > 0) || freeBytes > capacityBytes * (1 - AHEAD_FROM_FRACTION)) return 0
  const shortage = new Plan(context, sacrificesFor(context, 0))
  const beyond = starts.findIndex(position => logBytes - (position - logStart) <= freeBytes)
  const last = beyond < 0 ? starts.length : beyond + 1
  for (let count = logBytes > freeBytes ? last : 0; count > 0; count >>= 1) {
    const cut = starts[count - 1]!
    const keptBytes = await shortage.movedBytes(cut)
    // Relocating frees nothing either. It is done early only on the way to a larger backlog.
    const relocatedBytes = context.pinned < cut ? Math.min(pinnedBytes, keptBytes) : 0
    if (keptBytes + relocatedBytes >= (cut - logStart) * AHEAD_KEPT_FRACTION) return cut
  }
  return 0
}
