/** Maps between store times and positions in tiered storage, without a request to the bucket. */
import type { TieredView } from './tiered.ts'

/**
 * The precision of a store time. `local` estimates times in tiered storage. `indexed` also accepts
 * the page index's time, up to 66 s early, instead of reading the disk.
 */
export type TimePrecision = 'exact' | 'local' | 'indexed'

/**
 * Returns the log range [from, to) in which `timeMs` falls. Messages before it were stored before
 * `timeMs` or have been deleted; messages after it were not. `localPosition` is the start of the
 * local log.
 */
export function rangeOfTime(
  tiered: TieredView,
  localPosition: number,
  timeMs: number
): [from: number, to: number] {
  const segment = tiered.segments.find(({ lastStoreMs }) => lastStoreMs >= timeMs)
  if (segment === undefined || segment.firstPosition >= localPosition)
    return [localPosition, Number.POSITIVE_INFINITY]
  const { firstPosition, firstStoreMs } = segment
  return [firstPosition, firstStoreMs >= timeMs ? firstPosition : tiered.endOf(segment)]
}

/** Estimates the store time at a position, or at the next one that is stored; -1 if none is. */
export function estimateStoreTime(tiered: TieredView, position: number): number {
  const segment = tiered.segmentAt(position)
  if (segment === undefined || segment.lastStoreMs === 0) {
    const next = tiered.segments.find(
      ({ firstPosition, lastStoreMs }) => firstPosition > position && lastStoreMs > 0
    )
    return next?.firstStoreMs ?? -1
  }
  const { firstPosition, bytes, firstStoreMs, lastStoreMs } = segment
  const fraction = Math.min(1, (position - firstPosition) / bytes)
  return Math.round(firstStoreMs + fraction * (lastStoreMs - firstStoreMs))
}
