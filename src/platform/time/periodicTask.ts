import type { Clock, Timer } from '../clock.ts'

/** May resolve to the delay until its next run, ms. It handles its own errors. */
export type PeriodicWork = () => Promise<number | undefined> | Promise<void>

/** Repeats asynchronous work, and never runs it twice at the same time. */
export class PeriodicTask implements Timer {
  readonly #clock: Clock
  readonly #work: PeriodicWork
  #timer: Timer | null = null
  #running: Promise<void> | null = null

  /** Nothing runs before `every`, `after` or `run` is called. */
  constructor(clock: Clock, work: PeriodicWork) {
    this.#clock = clock
    this.#work = work
  }

  /** True from `every` or `after` until `cancel`. */
  get isScheduled(): boolean {
    return this.#timer !== null
  }

  /** Runs every `periodMs` (>= 1). A run that falls due during the previous one is skipped. */
  every(periodMs: number): this {
    this.cancel()
    this.#timer = this.#clock.every(periodMs, () => void this.run())
    return this
  }

  /** Runs after `delayMs` (>= 0), and then after each delay that the work resolves to. */
  after(delayMs: number): this {
    this.cancel()
    this.#timer = this.#clock.after(delayMs, () => void this.run())
    return this
  }

  /** Starts a run now, unless one is in progress. Settles as that run does. */
  run(): Promise<void> {
    this.#running ??= this.#work().then(
      delayMs => {
        this.#running = null
        if (typeof delayMs === 'number' && this.isScheduled) this.after(delayMs)
      },
      (error: unknown) => {
        this.#running = null
        throw error
      }
    )
    return this.#running
  }

  /** Prevents further scheduled runs. */
  cancel(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  /** As `cancel`; resolves when the run in progress has ended. */
  async stop(): Promise<void> {
    this.cancel()
    await this.#running?.catch(() => {})
  }
}
