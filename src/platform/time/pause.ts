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
