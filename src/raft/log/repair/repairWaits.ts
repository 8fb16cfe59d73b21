import type { Clock, Timer } from '../../../platform/index.ts'
import type { Faults } from '../../core/index.ts'
import { DamagedEntryError } from '../errors.ts'

/** Readers that may wait for repairs at the same time. */
const WAITING_MAX = 4096

interface Waiter {
  readonly index: number
  readonly timer: Timer
  resolve(shouldRetry: boolean): void
}

/** Lets readers of damaged entries wait for the repair, which normally takes milliseconds. */
export class RepairWaits {
  readonly #clock: Clock
  readonly #faults: Faults
  readonly #waiters = new Set<Waiter>()
  #closed = false

  constructor(clock: Clock, faults: Faults) {
    this.#clock = clock
    this.#faults = faults
  }

  /**
   * Returns the result of `read`, and retries it if it hit a damaged entry that is then repaired
   * within `timeoutMs`.
   */
  async awaitingRepair<T>(read: () => Promise<T>, timeoutMs: number): Promise<T> {
    const endMs = this.#clock.monotonicMs() + timeoutMs
    for (;;) {
      try {
        return await read()
      } catch (error) {
        if (!(error instanceof DamagedEntryError)) throw error
        if (!(await this.#until(error.fault.index, endMs))) throw error
      }
    }
  }

  /**
   * Resolves to true if the read should be repeated; false after the timeout, if too many wait,
   * or if the log is closed.
   */
  #until(index: number, endMs: number): Promise<boolean> {
    const leftMs = endMs - this.#clock.monotonicMs()
    if (this.#closed || leftMs <= 0) return Promise.resolve(false)
    // It may have been repaired before the error got here.
    if (!this.#faults.has(index)) return Promise.resolve(true)
    if (this.#waiters.size >= WAITING_MAX) return Promise.resolve(false)
    return new Promise(resolve => {
      const timer = this.#clock.after(leftMs, () => {
        this.#waiters.delete(waiter)
        resolve(false)
      })
      const waiter: Waiter = { index, timer, resolve }
      this.#waiters.add(waiter)
    })
  }

  /** Wakes readers whose entry is no longer damaged, after a repair, truncation or trim. */
  changed(): void {
    for (const waiter of this.#waiters) {
      if (!this.#faults.has(waiter.index)) this.#end(waiter, true)
    }
  }

  close(): void {
    this.#closed = true
    for (const waiter of this.#waiters) this.#end(waiter, false)
  }

  #end(waiter: Waiter, shouldRetry: boolean): void {
    this.#waiters.delete(waiter)
    waiter.timer.cancel()
    waiter.resolve(shouldRetry)
  }
}
