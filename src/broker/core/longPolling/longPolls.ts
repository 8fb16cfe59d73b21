import type { Clock, Timer } from '../../../platform/index.ts'
import type { Arrival, MessageFilter, Store } from '../../../store/index.ts'
import type { PollCost, PollQuota } from './pollQuota.ts'

/**
 * Filter work budget for the arrivals of one entry, in units of `MessageFilter.work`; about 20 ms.
 */
const ARRIVAL_WORK_MAX = 1_000_000

/** A request that waits for a message. */
export interface LongPoll extends PollCost {
  /** Hashes of the matching tags; null matches all. */
  readonly tagHashes: ReadonlySet<number> | null
}

export interface LongPollsOptions<T> {
  /** Interval for checking poll timeouts, in ms. */
  readonly checkIntervalMs: number
  /** Returns whether a poll must not wait any longer; `nowMs` is monotonic. */
  readonly isOver: (poll: T, nowMs: number) => boolean
  /** Called when a poll stops waiting, before it is rerun. */
  readonly onRemoved: (poll: T) => void
  /** Reruns a poll. */
  readonly rerun: (poll: T) => void
  /** Called after the reruns of a tick. */
  readonly flush?: () => void
}

/**
 * Requests that found nothing and wait for a message.
 *
 *   waiting ── woken by an arrival, or timed out ──▶ rerun at the end of the event loop tick
 *      └─ connection closed ──▶ dropped
 */
export class LongPolls<T extends LongPoll> {
  readonly #clock: Clock
  readonly #store: Store
  readonly #quota: PollQuota
  readonly #options: LongPollsOptions<T>
  readonly #waiting = new Set<T>()
  #woken: T[] = []
  #timer: Timer | null = null
  #workLeft = 0
  /** Polls with the same filter share its result for an arrival. */
  readonly #filterResults = new Map<MessageFilter, boolean>()

  constructor(clock: Clock, store: Store, quota: PollQuota, options: LongPollsOptions<T>) {
    this.#clock = clock
    this.#store = store
    this.#quota = quota
    this.#options = options
  }

  get size(): number {
    return this.#waiting.size
  }

  /** Returns false if a limit is reached. */
  add(poll: T): boolean {
    if (!this.#quota.acquire(poll)) return false
    this.#waiting.add(poll)
    this.#timer ??= this.#clock.every(this.#options.checkIntervalMs, () => this.#checkTimeouts())
    return true
  }

  wake(poll: T): void {
    if (!this.#remove(poll)) return
    this.#woken.push(poll)
    if (this.#woken.length === 1) this.#clock.atTickEnd(this.#runWoken)
  }

  wakeAll(): void {
    for (const poll of this.#waiting) this.wake(poll)
    this.#stopTimerIfIdle()
  }

  /** Calls `onArrival` for each arrival if any poll waits. */
  arrived(arrivals: readonly Arrival[], onArrival: (arrival: Arrival) => void): void {
    if (this.#waiting.size === 0) return
    this.#workLeft = ARRIVAL_WORK_MAX
    for (const arrival of arrivals) {
      // Clearing a map allocates a new table.
      if (this.#filterResults.size !== 0) this.#filterResults.clear()
      onArrival(arrival)
    }
  }

  /**
   * Returns whether the messages of the current arrival match the poll's tags and filter; null if
   * the filter budget is exhausted.
   */
  matches({ tagHashes, filter }: T, arrival: Arrival): boolean | null {
    if (tagHashes !== null && !arrival.arrivedMatches(tagHashes)) return false
    if (filter === null) return true
    const known = this.#filterResults.get(filter)
    if (known !== undefined) return known
    if (this.#workLeft <= 0) return null
    const before = filter.work
    const isMatch = this.#store.reader.arrivedMatches(arrival, filter)
    this.#workLeft -= filter.work - before
    this.#filterResults.set(filter, isMatch)
    return isMatch
  }

  #checkTimeouts(): void {
    const nowMs = this.#clock.monotonicMs()
    for (const poll of this.#waiting) {
      if (poll.connection.closed) this.#remove(poll)
      else if (this.#options.isOver(poll, nowMs)) this.wake(poll)
    }
    this.#stopTimerIfIdle()
  }

  #stopTimerIfIdle(): void {
    if (this.#waiting.size > 0) return
    this.#timer?.cancel()
    this.#timer = null
  }

  #remove(poll: T): boolean {
    if (!this.#waiting.delete(poll)) return false
    this.#quota.release(poll)
    this.#options.onRemoved(poll)
    return true
  }

  readonly #runWoken = (): void => {
    const woken = this.#woken
    this.#woken = []
    for (const poll of woken) if (!poll.connection.closed) this.#options.rerun(poll)
    this.#options.flush?.()
  }
}
