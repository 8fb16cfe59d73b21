import type { Clock, Platform, Timer } from '../../src/platform/index.ts'

/** How often timers check the time, ms. A longer gap between two checks is a stall. */
const CHECK_MS = 100
const GAP_MS_MAX = 150
/** Time that an operation of the disk takes at most by this clock, ms. */
const DISK_MS_MAX = 50

/**
 * Returns the platform with a clock that pauses while the process or the real disk stalls, so that
 * a slow machine causes no timeouts. All members of a group must share it.
 */
export function steady(real: Platform): Platform {
  const wallAheadMs = real.clock.wallMs() - real.clock.monotonicMs()
  /** The disk's operations under way, oldest first. */
  const operations = new Set<{ endMs: number }>()
  let lookedMs = real.clock.monotonicMs()
  let nowMs = lookedMs

  function monotonicMs(): number {
    const realMs = real.clock.monotonicMs()
    const [oldest] = operations
    const passedMs = Math.min(realMs - lookedMs, GAP_MS_MAX)
    nowMs = Math.min(nowMs + passedMs, oldest?.endMs ?? Number.POSITIVE_INFINITY)
    lookedMs = realMs
    return nowMs
  }

  function after(delayMs: number, callback: () => void): Timer {
    const dueMs = monotonicMs() + delayMs
    const check = (): void => {
      const leftMs = dueMs - monotonicMs()
      if (leftMs < 1) callback()
      else timer = real.clock.after(Math.min(Math.ceil(leftMs), CHECK_MS), check)
    }
    let timer = real.clock.after(Math.min(delayMs, CHECK_MS), check)
    return { cancel: () => timer.cancel() }
  }

  function every(periodMs: number, callback: () => void): Timer {
    const again = (): void => {
      timer = after(periodMs, again)
      callback()
    }
    let timer = after(periodMs, again)
    return { cancel: () => timer.cancel() }
  }

  async function timed<R>(promise: Promise<R>): Promise<R> {
    const operation = { endMs: monotonicMs() + DISK_MS_MAX }
    operations.add(operation)
    try {
      return await promise
    } finally {
      monotonicMs()
      operations.delete(operation)
    }
  }

  function watched<T extends object>(target: T): T {
    return new Proxy(target, {
      get(_, name) {
        const member: unknown = Reflect.get(target, name)
        if (typeof member !== 'function') return member
        return (...args: unknown[]): unknown => {
          const result: unknown = member.apply(target, args)
          if (!(result instanceof Promise)) return result
          return timed(name === 'open' ? result.then(watched) : result)
        }
      }
    })
  }

  const wallMs = (): number => Math.floor(monotonicMs() + wallAheadMs)
  const clock: Clock = { ...real.clock, wallMs, monotonicMs, after, every }
  return { ...real, clock, disk: watched(real.disk) }
}
