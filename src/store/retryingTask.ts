import {
  backoffMs,
  type Clock,
  type Logger,
  LogThrottle,
  PeriodicTask,
  reasonOf
} from '../platform/index.ts'

const IDLE_MS = 1_000
const BACKOFF_MIN_MS = 250
const BACKOFF_MAX_MS = 15_000
const LOG_INTERVAL_MS = 600_000

/** A periodic task whose failed steps are retried with exponential backoff. */
export class RetryingTask {
  /** Reason why the last step failed; null if it did not. */
  problem: string | null = null
  readonly #logger: Logger
  readonly #name: string
  readonly #task: PeriodicTask
  readonly #throttle: LogThrottle
  #failures = 0
  #hasMore = false

  /**
   * `name` appears in log lines. `step` resolves to whether more work is due immediately, or to
   * null if none is before the next `start`.
   */
  constructor(
    { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
    name: string,
    step: () => Promise<boolean | null>
  ) {
    this.#logger = logger
    this.#name = name
    this.#throttle = new LogThrottle(clock, LOG_INTERVAL_MS)
    this.#task = new PeriodicTask(clock, () =>
      step().then(
        hasMore => this.#succeeded(hasMore),
        (error: unknown) => this.#failed(error)
      )
    )
  }

  /** As `problem`, once a step has failed twice in a row. */
  get persistentProblem(): string | null {
    return this.#failures > 1 ? this.problem : null
  }

  start(): void {
    this.#task.after(0)
  }

  /** Runs steps until one fails, or leaves no work that is due. */
  async drain(): Promise<void> {
    do await this.#task.run()
    while (this.#hasMore)
  }

  /** Resolves when the current step has ended. */
  stop(): Promise<void> {
    return this.#task.stop()
  }

  #succeeded(hasMore: boolean | null): number | undefined {
    if (this.#throttle.reset()) this.#logger.info(`${this.#name} has recovered`)
    this.problem = null
    this.#failures = 0
    this.#hasMore = hasMore === true
    if (hasMore === null) return undefined
    return hasMore ? 0 : IDLE_MS
  }

  #failed(error: unknown): number | undefined {
    this.#hasMore = false
    if (!this.#task.isScheduled) return undefined
    this.problem = reasonOf(error)
    this.#failures += 1
    // Object stores reject a request now and then.
    if (this.#failures > 1 && this.#throttle.isDue())
      this.#logger.warn(`LMQ2004: ${this.#name} failed; retrying`, { reason: this.problem })
    return backoffMs(this.#failures - 1, BACKOFF_MIN_MS, BACKOFF_MAX_MS)
  }
}
