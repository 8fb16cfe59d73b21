import type { ClusterSource } from '../source.ts'
import type { Values } from './history.ts'
import { seriesOf } from './series.ts'

/** Time from which the pace is taken, ms. */
const PACE_MS = 300_000

/**
 * Returns the time until a group has consumed its lag at the pace of the last five minutes, ms;
 * null if the lag does not shrink.
 */
export async function timeToCatchUp(
  { history, clock }: ClusterSource,
  group: string,
  lag: number
): Promise<number | null> {
  if (lag === 0) return 0
  const nowMs = clock.wallMs()
  const wanted = [seriesOf.groupLag(group)]
  // The page has more to show than this.
  const found = await history.read(wanted, nowMs - PACE_MS, nowMs, nowMs).catch(() => null)
  return found === null ? null : timeAtPace(found.series[0]!, found.stepMs, lag)
}

/**
 * Returns the time in which a lag would be gone if it went on as from the first to the last value.
 */
export function timeAtPace(values: Values, stepMs: number, lag: number): number | null {
  const from = values.findIndex(value => value !== null)
  const to = values.findLastIndex(value => value !== null)
  const gone = from === -1 ? 0 : values[from]! - values[to]!
  return gone > 0 ? (lag * (to - from) * stepMs) / gone : null
}
