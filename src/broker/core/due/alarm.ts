import type { Clock, Timer } from '../../../platform/index.ts'

/**
 * Wakes its owner at a time of one of the group's clocks, or earlier: the owner looks what is due.
 * Holds one time at most.
 */
export class DueAlarm {
  readonly #clock: Pick<Clock, 'after'>
  readonly #timeMs: () => number
  readonly #sleepMsMax: number
  readonly #wake: () => void
  #timer: Timer | null = null
  /** By that clock; infinite if none is set. */
  atMs = Number.POSITIVE_INFINITY

  /** `sleepMsMax`: that clock is not this node's, so it is read again after so long. */
  constructor(
    clock: Pick<Clock, 'after'>,
    timeMs: () => number,
    sleepMsMax: number,
    wake: () => void
  ) {
    this.#clock = clock
    this.#timeMs = timeMs
    this.#sleepMsMax = sleepMsMax
    this.#wake = wake
  }

  /** Replaces the time that was set before; infinite: never. */
  set(atMs: number): void {
    this.cancel()
    if (atMs === Number.POSITIVE_INFINITY) return
    this.atMs = atMs
    const dueInMs = Math.max(1, Math.ceil(atMs - this.#timeMs()))
    this.#timer = this.#clock.after(Math.min(this.#sleepMsMax, dueInMs), this.#wake, dueInMs)
  }

  cancel(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.atMs = Number.POSITIVE_INFINITY
  }
}
