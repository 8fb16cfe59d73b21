import type { Values } from './history.ts'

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
