import { type Clock, type Logger, reasonOf, type Timer } from '../platform/index.ts'

const REST_MS = 1_000
const RETRY_MAX_MS = 15_000
/** Time after which the log repeats that the work still fails. */
const SAY_AGAIN_MS = 600_000

/** Does background work step by step, and repeats failed steps with growing pauses. */
export class Chore {
  /** Reason why the last step failed; null if it did not. */
  problem: string | null = null
  readonly #host: { readonly clock: Clock; readonly logger: Logger }
  readonly #what: string
  readonly #step: () => Promise<boolean>
  #timer: Timer | null = null
  #running: Promise<void> = Promise.resolve()
  #failures = 0
  #sayAgainMs = 0
  #isStopped = false

  /** `what` begins log lines. `step` resolves to whether more is to be done at once. */
  constructor(
    host: { readonly clock: Clock; readonly logger: Logger },
    what: string,
    step: () => Promise<boolean>
  ) {
    this.#host = host
    this.#what = what
    this.#step = step
  }

  /** As `problem`, once a step has failed twice in a row. */
  get lastingProblem(): string | null {
    return this.#failures > 1 ? this.problem : null
  }

  start(delayMs = 0): void {
    if (this.#isStopped) return
    this.#timer = this.#host.clock.after(delayMs, () => {
      this.#running = this.#step().then(
        hasMore => this.#done(hasMore),
        (error: unknown) => this.#failed(error)
      )
    })
  }

  /** Resolves when the current step has ended. */
  stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    return this.#running
  }

  #done(hasMore: boolean): void {
    if (this.#failures > 1) this.#host.logger.info(`${this.#what} no longer fails`)
    this.problem = null
    this.#failures = 0
    this.#sayAgainMs = 0
    this.start(hasMore ? 0 : REST_MS)
  }

  #failed(error: unknown): void {
    if (this.#isStopped) return
    const { clock, logger } = this.#host
    this.problem = reasonOf(error)
    this.#failures += 1
    // Object stores refuse a request now and then.
    if (this.#failures > 1 && clock.monotonicMs() >= this.#sayAgainMs) {
      this.#sayAgainMs = clock.monotonicMs() + SAY_AGAIN_MS
      logger.warn(`${this.#what} fails; trying again`, { reason: this.problem })
    }
    this.start(Math.min(RETRY_MAX_MS, (REST_MS / 4) * 2 ** (this.#failures - 1)))
  }
}
