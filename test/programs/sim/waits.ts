import type { Scheduler } from './scheduler.ts'

/** Virtual time for each step of the recovery after the faults. */
export const CALM_MS = 90_000
export const CHECK_MS = 50

/** Waits on virtual time. Each method rejects, naming `what`, when its time is over. */
export class Waits {
  readonly #scheduler: Scheduler
  readonly #where: string

  constructor(scheduler: Scheduler, groupName: string | null = null) {
    this.#scheduler = scheduler
    this.#where = groupName === null ? '' : ` (group ${groupName})`
  }

  async until(
    what: string,
    holds: () => boolean | Promise<boolean>,
    lacks: () => string = () => ''
  ): Promise<void> {
    const scheduler = this.#scheduler
    const deadlineMs = scheduler.nowMs + CALM_MS
    while (!(await holds())) {
      if (scheduler.nowMs > deadlineMs) {
        throw new Error(`in vain for ${CALM_MS} ms: ${what}${this.#where} ${lacks()}`)
      }
      await scheduler.delay(CHECK_MS)
    }
  }

  async within<T>(ms: number, what: string, run: Promise<T>): Promise<T> {
    const late = new Error(`in vain for ${ms} ms: ${what}${this.#where}`)
    return Promise.race([run, this.#scheduler.delay(ms).then(() => Promise.reject(late))])
  }
}
