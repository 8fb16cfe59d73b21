import { performance } from 'node:perf_hooks'
import timers from 'node:timers'
import type { Clock, Timer } from '../clock.ts'

/** Maximum delay of Node.js timers, ms. Longer delays are treated as 1 ms. */
const TIMER_MS_MAX = 2 ** 31 - 1

// Taken at load: fake timers in an application's tests would stop client and cluster.
const setTimeout = original(timers, 'setTimeout')
const clearTimeout = original(timers, 'clearTimeout')
const setInterval = original(timers, 'setInterval')
const clearInterval = original(timers, 'clearInterval')
const setImmediate = original(timers, 'setImmediate')
const wallMs = original(globalThis, 'Date').now
const monotonicMs = performance.now.bind(performance)

/**
 * Returns the real function, even if Jest or Vitest replaced it before this module was loaded. Both
 * use `@sinonjs/fake-timers`, whose fakes keep references to the functions that they replace.
 */
function original<Owner, Name extends keyof Owner & string>(owner: Owner, name: Name): Owner[Name] {
  const { clock } = owner[name] as { clock?: Record<string, Owner[Name]> }
  return clock?.[`_${name}`] ?? owner[name]
}

/** The machine's clocks and the event loop's timers. */
export const realClock = clockWith(handle => handle)
/** The same with timers that do not keep the process alive. */
export const backgroundClock = clockWith(handle => handle.unref())

function clockWith(started: (handle: NodeJS.Timeout) => NodeJS.Timeout): Clock {
  const after = (delayMs: number, callback: () => void): Timer => {
    if (!(delayMs > TIMER_MS_MAX)) {
      const handle = started(setTimeout(callback, delayMs))
      return { cancel: () => clearTimeout(handle) }
    }
    let timer: Timer
    const wait = (leftMs: number): void => {
      const ms = Math.min(leftMs, TIMER_MS_MAX)
      timer = after(ms, () => (leftMs > ms ? wait(leftMs - ms) : callback()))
    }
    wait(delayMs)
    return { cancel: () => timer.cancel() }
  }
  return {
    wallMs,
    monotonicMs,
    after,
    every(periodMs, callback): Timer {
      if (!(periodMs > TIMER_MS_MAX)) {
        const handle = started(setInterval(callback, periodMs))
        return { cancel: () => clearInterval(handle) }
      }
      let timer: Timer
      const scheduleNext = (): void => {
        timer = after(periodMs, () => {
          scheduleNext()
          callback()
        })
      }
      scheduleNext()
      return { cancel: () => timer.cancel() }
    },
    // The check phase follows the poll phase, so all readable data has been read.
    atTickEnd(callback) {
      setImmediate(callback)
    }
  }
}
