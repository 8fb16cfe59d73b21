/** Describes the backlogs that keep old segments, and predicts when a full disk reaches them. */
import { bytesText, groupBy, listText } from '../../platform/index.ts'
import type { SegmentInfo } from '../../raft/index.ts'
import type { Owed } from './unconsumed.ts'

/** Fraction of the log's capacity from which a group's backlog is reported. */
export const BACKLOG_FRACTION = 0.5
/** Time left from which it is critical. It spans a weekend. */
const CRITICAL_MS = 72 * 3_600_000
/** Minimum fraction of the log's capacity over which its growth is averaged. */
const WINDOW_FRACTION = 0.1
const GROUPS_MAX = 100
/** Topics that are named for each group. */
const TOPICS_MAX = 3

/** Each text names groups with their topics, and is null if there is none. */
export interface BacklogReport {
  /** Their backlogs have expired, or span half of the log's capacity. */
  readonly holding: string | null
  /** A full disk will delete their backlogs. Includes the time left. */
  readonly atRisk: string | null
  /** They are protected, so a full disk will reject sends. Includes the time left. */
  readonly blocking: string | null
  /** The oldest protected backlog that keeps a full disk from being freed now. */
  readonly blocker: Owed | null
}

export const NO_BACKLOGS: BacklogReport = {
  holding: null,
  atRisk: null,
  blocking: null,
  blocker: null
}

/** The log at the time of a report. */
export interface LogExtent {
  readonly segments: readonly SegmentInfo[]
  readonly endPosition: number
  /** Log time, ms. */
  readonly nowMs: number
  /** Size from which the oldest segments are deleted. */
  readonly capacityBytes: number
}

/** Returns the text for these backlogs, which are ordered by position; null if there are none. */
export function backlogsText(
  backlogs: readonly Owed[],
  suffixOf: (oldest: Owed) => string = () => ''
): string | null {
  const byGroup = groupBy(backlogs, ({ group }) => group)
  const texts = Array.from(byGroup, ([group, all]) => {
    const topics = all.map(({ topic }) => topic)
    return `${listText(topics, TOPICS_MAX)} (${group})${suffixOf(all[0]!)}`
  })
  return listText(texts, GROUPS_MAX, '; ') || null
}

/** Like `backlogsText`, for those that the log outgrows soon, with the space and time left. */
export function forecastText(backlogs: readonly Owed[], log: LogExtent): string | null {
  const rate = backlogs.length > 0 ? bytesPerMs(log) : 0
  const bytesLeft = ({ position }: Owed): number => {
    const segment = log.segments.findLast(({ firstPosition }) => firstPosition <= position)
    return log.capacityBytes - (log.endPosition - (segment?.firstPosition ?? position))
  }
  const soon = backlogs.filter(backlog => bytesLeft(backlog) <= rate * CRITICAL_MS)
  return backlogsText(soon, oldest => {
    const bytes = Math.floor(bytesLeft(oldest))
    if (bytes <= 0) return ': no time left'
    const minutes = Math.ceil(bytes / rate / 60_000)
    const time = minutes < 120 ? `${minutes} min` : `${Math.floor(minutes / 60)} hours`
    return `: about ${time} left, or ${bytesText(bytes)}`
  })
}

/**
 * Returns the highest average growth of the log from a segment's start until now. The segments'
 * times are in the log, so a new leader knows the rate at once.
 */
function bytesPerMs({ segments, endPosition, nowMs, capacityBytes }: LogExtent): number {
  let rate = 0
  for (const { firstPosition, bytes, lastTimeMs } of segments) {
    const grownBytes = endPosition - firstPosition - bytes
    if (grownBytes >= capacityBytes * WINDOW_FRACTION)
      rate = Math.max(rate, grownBytes / Math.max(1, nowMs - lastTimeMs))
  }
  return rate
}
