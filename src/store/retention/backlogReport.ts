/** Describes the debts that occupy the disks, and predicts when they fill them. */
import { bytesText, groupBy, listText } from '../../platform/index.ts'
import { type Debt, oldestByReader } from './debts.ts'
import { DEBT_FACTOR, debtHeadroom } from './decision.ts'
import type { TopicFacts } from './survey.ts'

/** Fraction of the capacity from which debts are reported. */
export const BACKLOG_FRACTION = 0.5
/** Time left from which it is critical. It spans a weekend. */
const CRITICAL_MS = 72 * 3_600_000
/** Minimum fraction of the capacity over which growth is averaged. */
const WINDOW_FRACTION = 0.1
/**
 * The capacity is measured, and varies by about a segment. So that a rejection does not come and go
 * with it, it ends only when the debt may grow by this fraction of the capacity again.
 */
const RESUMING_FRACTION = 1 / 64
const GROUPS_MAX = 100
/** Topics that are named for each group. */
const TOPICS_MAX = 3
/** The text that replaces the reader's name for a debt without a reader. */
const CAUSES: Partial<Record<Debt['kind'], string>> = {
  window: 'deduplication windows',
  reserveTime: 'reserve.time',
  policy: 'cleanFileForciblyEnable=false'
}

/** The oldest debt of a topic whose sends are rejected. */
export interface RejectingDebt extends Debt {
  /** What the topic owes to all readers. */
  readonly owedBytes: number
}

/** Each text names readers with their topics, and is null if there is none. */
export interface BacklogReport {
  /** Their backlogs have outlived the broker's retention, or occupy half of the capacity. */
  readonly holding: string | null
  /** They have left, so a full disk will delete their backlogs. Includes the time left. */
  readonly atRisk: string | null
  /** Sends will be rejected because of their backlogs, or are. Includes the time left. */
  readonly blocking: string | null
  /** The debt that keeps a full disk from being freed now. */
  readonly blocker: Debt | null
  /**
   * The topics whose sends are rejected, each with its oldest debt. `MARKERS_TOPIC` stands for the
   * sends with deduplication keys, and `LIGHT_QUEUES` for those to light message queues.
   */
  readonly rejected: ReadonlyMap<string, RejectingDebt>
}

export const NO_BACKLOGS: BacklogReport = {
  holding: null,
  atRisk: null,
  blocking: null,
  blocker: null,
  rejected: new Map()
}

/** The disks at the time of a report. */
export interface Extent {
  /** The moved segments and those of the log, in order. Times are log times, ms. */
  readonly segments: readonly { first: number; end: number; lastTimeMs: number }[]
  readonly endPosition: number
  readonly nowMs: number
  /** The position before which the broker's retention has passed. */
  readonly expiredEnd: number
  /** Size from which messages are deleted early; 0 or less if none ever are. */
  readonly capacityBytes: number
  /** Bytes between that size and the one at which all sends are rejected. */
  readonly marginBytes: number
  readonly segmentBytes: number
  /** The position at which the log must start to fit on the disks; 0 if it fits. */
  readonly requiredStart: number
}

/** The space that is left for a debt, and the rate at which it is used up, bytes per ms. */
type Outlook = readonly [bytesLeft: number, rate: number]

/** Returns the text for these debts, which are ordered by position; null if there are none. */
export function backlogsText(
  debts: readonly Debt[],
  suffixOf: (oldest: Debt) => string = () => ''
): string | null {
  const byReader = groupBy(debts, ({ group, kind }) => CAUSES[kind] ?? group)
  const texts = Array.from(byReader, ([reader, all]) => {
    const topics = all.map(({ topic }) => topic)
    return `${listText(topics, TOPICS_MAX)} (${reader})${suffixOf(all[0]!)}`
  })
  return listText(texts, GROUPS_MAX, '; ') || null
}

/**
 * Reports on a group that moves messages, where each debt occupies only its own bytes.
 * `pinnedBytes` is the space of the messages that stay in the log, such as timers, which no debt
 * can have. `before` is the previous report.
 */
export function reportOfTopics(
  topics: readonly TopicFacts[],
  extent: Extent,
  pinnedBytes = 0,
  before = NO_BACKLOGS
): BacklogReport {
  const { segmentBytes, expiredEnd } = extent
  const capacityBytes = extent.capacityBytes > 0 ? extent.capacityBytes : Number.POSITIVE_INFINITY
  // The last segment cannot be deleted, whatever it contains.
  const usableBytes = Math.max(capacityBytes / 2, capacityBytes - segmentBytes) - pinnedBytes
  const headroom = debtHeadroom(topics, usableBytes)
  const sum = (part: 'owed' | 'departed'): number => topics.reduce((all, t) => all + t[part], 0)
  const freeBytes = capacityBytes - pinnedBytes - sum('owed') - sum('departed')
  const resumingBytes = Math.min(segmentBytes, capacityBytes * RESUMING_FRACTION)
  const slackOf = (topic: string, owed: number): number =>
    before.rejected.has(topic) ? Math.min(resumingBytes, owed / DEBT_FACTOR) : 0
  const rejected = new Map<string, RejectingDebt>()
  const outlooks = new Map<Debt, Outlook>()
  const holding: Debt[] = []
  for (const { topic, owed, departed, debts } of topics) {
    const byAge = oldestByReader(debts)
    const [firm, left] = [byAge.find(d => !d.hasLeft), byAge.find(d => d.hasLeft)]
    const isLarge = (bytes: number): boolean => bytes >= capacityBytes * WINDOW_FRACTION
    const leftBytes = headroom.get(topic)! - slackOf(topic, owed)
    const isRejected = firm !== undefined && leftBytes <= 0
    if (isRejected) rejected.set(topic, { ...firm, owedBytes: owed })
    if (firm !== undefined && (isRejected || isLarge(owed)))
      outlooks.set(firm, [leftBytes, owed / ageOf(firm, extent)])
    if (left !== undefined && isLarge(departed))
      outlooks.set(left, [freeBytes, departed / ageOf(left, extent)])
    const isLargePart = owed + departed >= capacityBytes * BACKLOG_FRACTION
    for (const debt of byAge)
      if (isOfReader(debt) && (debt.position < expiredEnd || (isLargePart && debt === byAge[0])))
        holding.push(debt)
  }
  const largest = topics.toSorted((a, b) => b.owed - a.owed).find(t => rejected.has(t.topic))
  const blocker = largest === undefined ? null : rejected.get(largest.topic)!
  return { ...textsOf(oldestByReader(holding), outlooks), blocker, rejected }
}

/** Reports on a log from which nothing is moved, so that a debt keeps everything after it. */
export function reportOfLog(all: readonly Debt[], extent: Extent): BacklogReport {
  const { segments, endPosition, expiredEnd, capacityBytes, marginBytes, requiredStart } = extent
  const half = capacityBytes > 0 ? endPosition - capacityBytes * BACKLOG_FRACTION : 0
  const before = Math.max(expiredEnd, requiredStart, half)
  const debts = oldestByReader(all).filter(d => d.position < before && d.kind !== 'inFlight')
  const rate = debts.length > 0 ? bytesPerMs(extent) : 0
  const outlooks = new Map<Debt, Outlook>()
  for (const debt of capacityBytes > 0 ? debts : []) {
    if (debt.kind === 'window') continue
    const first = segments.findLast(each => each.first <= debt.position)?.first ?? debt.position
    const limitBytes = capacityBytes + (debt.hasLeft ? 0 : marginBytes)
    outlooks.set(debt, [limitBytes - (endPosition - first), rate])
  }
  const forced = segments.find(({ end }) => end >= requiredStart)?.end ?? endPosition
  const isBlocking = (debt: Debt): boolean => !debt.hasLeft && debt.position < forced
  const blocker = requiredStart > 0 ? (debts.find(isBlocking) ?? null) : null
  return { ...NO_BACKLOGS, ...textsOf(debts.filter(isOfReader), outlooks), blocker }
}

/** The other debts are meant to outlive the broker's retention, or end by themselves. */
function isOfReader({ kind }: Debt): boolean {
  return CAUSES[kind] === undefined && kind !== 'deadLetters' && kind !== 'inFlight'
}

function textsOf(
  holding: readonly Debt[],
  outlooks: ReadonlyMap<Debt, Outlook>
): Pick<BacklogReport, 'holding' | 'atRisk' | 'blocking'> {
  const soon = [...outlooks]
    .flatMap(([debt, [bytesLeft, rate]]) => (bytesLeft <= rate * CRITICAL_MS ? debt : []))
    .sort((a, b) => a.position - b.position)
  const timeLeft = (debt: Debt): string => {
    const [bytesLeft, rate] = outlooks.get(debt)!
    if (bytesLeft < 1) return ': no time left'
    const minutes = Math.ceil(bytesLeft / rate / 60_000)
    const time = minutes < 120 ? `${minutes} min` : `${Math.floor(minutes / 60)} hours`
    return `: about ${time} left, or ${bytesText(Math.floor(bytesLeft))}`
  }
  const [departed, firm] = [soon.filter(d => d.hasLeft), soon.filter(d => !d.hasLeft)]
  return {
    holding: backlogsText(holding),
    atRisk: backlogsText(departed, timeLeft),
    blocking: backlogsText(firm, timeLeft)
  }
}

/** Returns a lower bound of the time for which a debt has grown, at least 1 ms. */
function ageOf({ position }: Debt, { segments, nowMs }: Extent): number {
  return Math.max(1, nowMs - (segments.find(({ end }) => end > position)?.lastTimeMs ?? nowMs))
}

/**
 * Returns the highest average growth of the log from a segment's start until now. The segments'
 * times are in the log, so a new leader knows the rate at once.
 */
function bytesPerMs({ segments, endPosition, nowMs, capacityBytes }: Extent): number {
  let rate = 0
  for (const { end, lastTimeMs } of segments)
    if (endPosition - end >= capacityBytes * WINDOW_FRACTION)
      rate = Math.max(rate, (endPosition - end) / Math.max(1, nowMs - lastTimeMs))
  return rate
}
