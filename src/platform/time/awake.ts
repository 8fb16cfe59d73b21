import type { Clock, Timer } from '../clock.ts'

/** Maximum time that a stall counts toward a delay, ms. */
const STEP_MS = 100

/**
 * Calls back after this process has been running for `delayMs`. A plain timeout would fire right
 * after a stall, before a response that arrived in the meantime is read. The delay restarts
 * whenever the result of `progress` changes.
 */
export function afterUptime(
  clock: Clock,
  delayMs: number,
  callback: () => void,
  progress: () => number = () => 0
): Timer {
  let leftMs = delayMs
  let seen = progress()
  const step = (): void => {
    const now = progress()
    leftMs = now === seen ? leftMs - STEP_MS : delayMs
    seen = now
    if (leftMs <= 0) callback()
    else timer = clock.after(STEP_MS, step)
  }
  let timer = clock.after(STEP_MS, step)
  return { cancel: () => timer.cancel() }
}

/**
 * Resolves to true when the work is done, or to false after `limitMs` as `afterUptime` counts them.
 * Rejects if the work does so in time. Leaves no timer behind.
 */
export function withUptimeTimeout(
  clock: Clock,
  limitMs: number,
  work: Promise<unknown>,
  progress?: () => number
): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = afterUptime(clock, limitMs, () => resolve(false), progress)
    work.finally(() => timer.cancel()).then(() => resolve(true), reject)
  })
}
