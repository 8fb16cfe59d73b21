import type { Clock } from '../../platform/index.ts'

/** The limit while reads from the bucket fail, ms. It is enough to get a cached block. */
const FAILING_MS = 5

/**
 * A time budget that limits how long one round of work waits in total for the bucket (R-H11). Work
 * that serves many keys, queues or groups round robin would otherwise stall on each old message. A
 * download that takes longer continues, so a later round finds its block in the cache.
 */
export class BucketWait {
  readonly #clock: Clock
  readonly #bucket: { readonly isFailing: boolean }
  #leftMs: number

  constructor(clock: Clock, bucket: { readonly isFailing: boolean }, limitMs: number) {
    this.#clock = clock
    this.#bucket = bucket
    this.#leftMs = limitMs
  }

  /** Settles like `read`, or rejects when the round's time budget is exhausted. */
  limit<T>(read: Promise<T>): Promise<T> {
    if (this.#bucket.isFailing) this.#leftMs = Math.min(this.#leftMs, FAILING_MS)
    const startMs = this.#clock.monotonicMs()
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(Math.max(0, this.#leftMs), () => {
        this.#leftMs = 0
        reject(new Error('the bucket has not responded yet'))
      })
      const charged = read.finally(() => {
        timer.cancel()
        this.#leftMs -= this.#clock.monotonicMs() - startMs
      })
      charged.then(resolve, reject)
    })
  }
}

/** Returns `read`, limited by `wait` if there is one. */
export function limited<T>(read: Promise<T>, wait: BucketWait | undefined): Promise<T> {
  return wait === undefined ? read : wait.limit(read)
}
