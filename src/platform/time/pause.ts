import type { Clock } from '../clock.ts'

/** Resolves after `delayMs`. */
export function pause(clock: Clock, delayMs: number): Promise<void> {
  return new Promise(resolve => {
    clock.after(delayMs, resolve)
  })
}

/** Resolves at the end of this event loop tick. */
export function endOfTick(clock: Pick<Clock, 'atTickEnd'>): Promise<void> {
  return new Promise(resolve => clock.atTickEnd(resolve))
}

/** Resolves to whether the work resolves or rejects in time. It continues either way. */
export function settlesWithin(clock: Clock, ms: number, work: Promise<unknown>): Promise<boolean> {
  return new Promise(resolve => {
    const timer = clock.after(ms, () => resolve(false))
    const settled = (): void => {
      timer.cancel()
      resolve(true)
    }
    work.then(settled, settled)
  })
}

/** Returns the pause before a retry, ms: `firstMs` after 0 earlier retries, doubled for each. */
export function backoffMs(
  retries: number,
  firstMs: number,
  maxMs = Number.MAX_SAFE_INTEGER
): number {
  return Math.min(maxMs, firstMs * 2 ** Math.min(retries, 64))
}
