import type { Clock } from '../../../platform/index.ts'
import type { ConsumerGroup } from '../group.ts'
import type { Job, Steps } from './job.ts'

/** Number of jobs that must end in one event loop tick before any job is leased ahead. */
const SAMPLE_JOBS_MIN = 16
/** Time within which all jobs of a pop must start, ms. */
const START_WITHIN_MS = 100
/** Maximum number of jobs that are leased ahead, for each that the last pop has run at once. */
const GROWTH_MAX = 2

export interface LeaseAheadHost {
  isAllowed(): boolean
  /** Returns whether the job has not ended. */
  has(job: Job): boolean
  /** Returns the job to the broker, which does not count as an attempt. */
  release(job: Job): void
  /** Reports that there is capacity for a pop. */
  wake(): void
}

/**
 * Predicts how many jobs can start when the response to a pop arrives, beyond the slots that are
 * free now. Without that, a worker handles at most `concurrency` jobs for each commit, and half as
 * many steps. There are two cases:
 *
 *   listeners do not wait           each slot is used several times in one event loop tick
 *   listeners end with their step   the slots are free when the entry of steps and pop is committed
 *
 * Jobs that find no slot after all are released, so that a leased job is a running one.
 */
export class LeaseAhead implements Steps {
  readonly #clock: Clock
  readonly #concurrency: number
  readonly #host: LeaseAheadHost
  #jobs = 0
  /** The pop that has arrived in this tick, if it is large enough. Its time is monotonic, ms. */
  #sample: { readonly count: number; readonly startMs: number } | null = null
  /** Jobs whose step is in flight, or was stored in this tick. */
  readonly #stepping = new Set<Job>()
  /** Jobs whose step was stored in this tick. */
  readonly #stored: Job[] = []
  #endWithSteps: boolean = false

  constructor({ instance, options }: ConsumerGroup, host: LeaseAheadHost) {
    this.#clock = instance.platform.clock
    this.#concurrency = options.concurrency
    this.#host = host
  }

  /** Number of jobs that the next pop may lease for slots that it fills itself. */
  get jobs(): number {
    return this.#host.isAllowed() ? this.#jobs : 0
  }

  /** Number of busy slots that the next pop may lease jobs for. */
  get endingSlots(): number {
    return this.#endWithSteps && this.#host.isAllowed() ? this.#stepping.size : 0
  }

  /** Observes the jobs of a pop, for which `slots` were free. */
  leased(jobs: readonly Job[], slots: number): void {
    this.#jobs = 0
    if (jobs.length === 0) this.#endWithSteps = false
    if (jobs.length < SAMPLE_JOBS_MIN && jobs.length <= slots) return
    const startMs = this.#clock.monotonicMs()
    this.#sample = jobs.length < SAMPLE_JOBS_MIN ? null : { count: jobs.length, startMs }
    this.#clock.atTickEnd(() => {
      this.#sample = null
      this.#releaseWaiting(jobs.slice(slots), startMs)
    })
  }

  /** Notes that all jobs have ended. */
  drained(): void {
    if (this.#sample === null) return
    const { count, startMs } = this.#sample
    const inTime = (count * START_WITHIN_MS) / (this.#clock.monotonicMs() - startMs + 1)
    const beyondSlots = Math.max(0, Math.floor(inTime) - this.#concurrency)
    this.#jobs = Math.min(beyondSlots, GROWTH_MAX * count)
  }

  stepSent(job: Job): void {
    if (!this.#host.has(job)) return
    this.#stepping.add(job)
    if (this.#endWithSteps) this.#host.wake()
  }

  stepStored(job: Job): void {
    if (this.#stored.push(job) === 1) this.#clock.atTickEnd(() => this.#checkStored())
  }

  stepEnded(job: Job): void {
    this.#stepping.delete(job)
  }

  #checkStored(): void {
    const stored = this.#stored.splice(0)
    if (stored.some(this.#host.has)) this.#endWithSteps = false
    else if (stored.length >= SAMPLE_JOBS_MIN) this.#endWithSteps = true
    for (const job of stored) this.#stepping.delete(job)
  }

  #releaseWaiting(jobs: readonly Job[], sinceMs: number): void {
    const waiting = jobs.filter(job => !job.hasStarted && this.#host.has(job))
    if (waiting.length === 0) return
    const leftMs = Math.ceil(sinceMs + START_WITHIN_MS - this.#clock.monotonicMs())
    // Their pop has overtaken the steps.
    if (leftMs > 0 && this.#stepping.size >= waiting.length) {
      this.#clock.after(leftMs, () => this.#releaseWaiting(waiting, Number.NEGATIVE_INFINITY))
      return
    }
    this.#endWithSteps = false
    for (const job of waiting) this.#host.release(job)
  }
}
