import type { Clock, Timer } from '../platform/index.ts'

interface Alarm {
  dueMs: number
  /**
   * Monotonic time at which the work that it polls for falls due, ms; infinite if there is none.
   */
  workMs: number
  readonly callback: () => void
  timer: Timer
}

/**
 * The clock of a test cluster. It runs with the real clock, ahead of it by what the test has added.
 * Only wall-clock time and one-shot timers advance. Durations are measured as before, so that no
 * connection or client appears to have been idle for days.
 */
export class AdvanceableClock implements Clock {
  readonly #real: Clock
  #aheadMs = 0
  #tickEndCallbacks = 0
  readonly #alarms = new Set<Alarm>()

  constructor(real: Clock) {
    this.#real = real
  }

  /** Ms by which this clock is ahead of the real one. */
  get aheadMs(): number {
    return this.#aheadMs
  }

  /** Whether work waits for the end of the tick, such as a batch or a write to the disk. */
  get hasDeferredWork(): boolean {
    return this.#tickEndCallbacks > 0
  }

  /** Ms until the next work falls due, such as a delayed message; infinite if none waits. */
  get untilWorkMs(): number {
    let workMs = Number.POSITIVE_INFINITY
    for (const alarm of this.#alarms) workMs = Math.min(workMs, alarm.workMs)
    return workMs - this.#real.monotonicMs()
  }

  /** Advances by `ms` at once. Timers that fall due fire in the next event loop tick. */
  advance(ms: number): void {
    this.#aheadMs += ms
    const nowMs = this.#real.monotonicMs()
    for (const alarm of this.#alarms) {
      alarm.dueMs -= ms
      alarm.workMs -= ms
      alarm.timer.cancel()
      alarm.timer = this.#real.after(Math.max(0, alarm.dueMs - nowMs), () => this.#fire(alarm))
    }
  }

  wallMs(): number {
    return this.#real.wallMs() + this.#aheadMs
  }

  monotonicMs(): number {
    return this.#real.monotonicMs()
  }

  after(delayMs: number, callback: () => void, dueInMs = Number.POSITIVE_INFINITY): Timer {
    const nowMs = this.#real.monotonicMs()
    const alarm: Alarm = {
      dueMs: nowMs + delayMs,
      workMs: nowMs + dueInMs,
      callback,
      timer: this.#real.after(delayMs, () => this.#fire(alarm))
    }
    this.#alarms.add(alarm)
    return {
      cancel: () => {
        this.#alarms.delete(alarm)
        alarm.timer.cancel()
      }
    }
  }

  every(periodMs: number, callback: () => void): Timer {
    return this.#real.every(periodMs, callback)
  }

  atTickEnd(callback: () => void): void {
    this.#tickEndCallbacks += 1
    this.#real.atTickEnd(() => {
      this.#tickEndCallbacks -= 1
      callback()
    })
  }

  #fire(alarm: Alarm): void {
    this.#alarms.delete(alarm)
    alarm.callback()
  }
}

/**
 * Returns the same clock for the log, except that monotonic time also moves. It measures how long a
 * popped message is invisible or a transaction is open.
 */
export function logClockOf(clock: AdvanceableClock): Clock {
  return {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => clock.monotonicMs() + clock.aheadMs,
    after: (delayMs, callback) => clock.after(delayMs, callback),
    every: (periodMs, callback) => clock.every(periodMs, callback),
    atTickEnd: callback => clock.atTickEnd(callback)
  }
}
