import type { ClusterSource } from '../source.ts'
import type { Values } from './history.ts'
import { seriesOf } from './series.ts'

/** Window over which the rate is measured, ms. */
const WINDOW_MS = 300_000

/**
 * Returns the time until a group has consumed its lag at the rate of the last five minutes, ms.
 * Returns null if the lag is not shrinking.
 */
export async function timeToCatchUp(
  { history, clock }: ClusterSource,
  group: string,
  lag: number
): Promise<number | null> {
  if (lag === 0) return 0
  const nowMs = clock.wallMs()
  const names = [seriesOf.groupLag(group)]
  // A failure here must not fail the whole page.
  const found = await history.read(names, nowMs - WINDOW_MS, nowMs, nowMs).catch(() => null)
  return found === null ? null : timeAtRate(found.series[0]!, found.stepMs, lag)
}

/** Extrapolates from the first and last value when the lag will reach zero. */
export function timeAtRate(values: Values, stepMs: number, lag: number): number | null {
  const from = values.findIndex(value => value !== null)
  const to = values.findLastIndex(value => value !== null)
  const decrease = from === -1 ? 0 : values[from]! - values[to]!
  return decrease > 0 ? (lag * (to - from) * stepMs) / decrease : null
}

/** Minimum number of samples for a trend. */
const SAMPLES_MIN = 3

/**
 * Returns whether a lag is growing: throughout the last third of its samples, and now, it exceeds
 * all of the first third. The lag of a busy group fluctuates, and must not count.
 */
export function isGrowing(values: Values, lag: number): boolean {
  const known = values.filter(value => value !== null)
  if (known.length < SAMPLES_MIN) return false
  const third = Math.floor(known.length / 3)
  const isRising = Math.min(lag, ...known.slice(-third)) > Math.max(...known.slice(0, third))
  // A backlog that is being worked off is below its peak.
  return isRising && lag >= Math.max(...known.slice(0, -third))
}

/**
 * Returns whether a group is jammed: throughout the last third of the samples, and now, it has read
 * nothing, and has a lag that does not fall. Its lag need not grow: producers may have given up.
 */
export function isJammed(lags: Values, reads: Values, lag: number): boolean {
  const known = lags.filter(value => value !== null)
  if (known.length < SAMPLES_MIN) return false
  const count = Math.max(SAMPLES_MIN, Math.floor(known.length / 3))
  const recent = [...known.slice(-count), lag]
  const isStanding = recent.every((value, at) => value > 0 && value >= (recent[at - 1] ?? 0))
  return (
    isStanding &&
    !reads
      .filter(value => value !== null)
      .slice(-count)
      .some(rate => rate > 0)
  )
}
