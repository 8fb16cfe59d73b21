import type { Clock } from '../clock.ts'
import { BoundedMap } from '../collections/boundedMap.ts'

/** Clients may choose the keys. An evicted key is logged again. */
const KEYS_MAX = 1_000

/** Decides whether to log a condition that lasts or recurs: once, until it is reset. */
export class LogOnce {
  readonly #states: BoundedMap<string, string>

  constructor(keysMax = KEYS_MAX) {
    this.#states = new BoundedMap(keysMax)
  }

  /** Returns true for the first call with this key. */
  isFirst(key = ''): boolean {
    return this.hasChanged('', key)
  }

  /** Returns true unless the key's previous call had the same `state`, such as a reason. */
  hasChanged(state: string, key = ''): boolean {
    if (this.#states.get(key) === state) return false
    this.#states.set(key, state)
    return true
  }

  /** Ends the condition, so that it is logged again. Returns whether it had been logged. */
  reset(key = ''): boolean {
    return this.#states.delete(key)
  }
}

/** Decides whether to log a condition that lasts or recurs: at once, then once per interval. */
export class LogThrottle {
  readonly #clock: Clock
  readonly #intervalMs: number
  readonly #loggedMs = new BoundedMap<string, number>(KEYS_MAX)

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock
    this.#intervalMs = intervalMs
  }

  /** Returns true unless it did so for this key within the interval. */
  isDue(key = ''): boolean {
    const nowMs = this.#clock.monotonicMs()
    const loggedMs = this.#loggedMs.get(key)
    if (loggedMs !== undefined && nowMs - loggedMs < this.#intervalMs) return false
    this.#loggedMs.set(key, nowMs)
    return true
  }

  /** As `LogOnce.reset`. */
  reset(key = ''): boolean {
    return this.#loggedMs.delete(key)
  }
}
