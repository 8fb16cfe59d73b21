import type { Clock, Timer } from '../../../platform/index.ts'

/** Cumulative counters at one moment. */
export type RateCounters = Record<'putMessages' | 'getFound' | 'getMissed' | 'getMessages', number>

/** The counters, and the busy time of the event loop, at a monotonic time. */
type Sample = RateCounters & { atMs: number; busyMs: number }

const SAMPLE_PERIOD_MS = 1_000
/** Spans in GET_BROKER_RUNTIME_INFO, s. */
const SPANS_SECONDS = [10, 60, 600] as const
const SAMPLES_KEPT = 601

/** Rates over the last 10, 60 and 600 s, from a sample each second. */
export class RuntimeRates {
  readonly #clock: Clock
  readonly #counters: RateCounters
  readonly #busyMs: () => number
  /** Oldest first. */
  readonly #samples: Sample[] = []
  #timer: Timer | null = null

  /** Reads `counters` and `Host.busyMs` at each sample. */
  constructor(clock: Clock, counters: RateCounters, busyMs: () => number = () => 0) {
    this.#busyMs = busyMs
    this.#clock = clock
    this.#counters = counters
  }

  start(): void {
    this.sample()
    this.#timer = this.#clock.every(SAMPLE_PERIOD_MS, () => this.sample())
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  sample(): void {
    const { putMessages, getFound, getMissed, getMessages } = this.#counters
    const atMs = this.#clock.monotonicMs()
    const sample = { atMs, busyMs: this.#busyMs(), putMessages, getFound, getMissed, getMessages }
    if (this.#samples.push(sample) > SAMPLES_KEPT) this.#samples.shift()
  }

  /**
   * Returns the sum of the named counters per second, over the last 10, 60 and 600 s. Uses shorter
   * spans after a start, so that there are always three numbers: tools fail on an empty one.
   */
  perSecond(...names: (keyof RateCounters)[]): [number, number, number] {
    return this.#growth(names, 1_000)
  }

  /** Returns the busy fraction of the event loop's time, 0 to 1, over the same spans. */
  utilization(): [number, number, number] {
    return this.#growth(['busyMs'], 1)
  }

  /** Whether the span of 60 s is complete. */
  get coversMinute(): boolean {
    return this.#samples.length > SPANS_SECONDS[1]
  }

  #growth(names: readonly (keyof Sample)[], perMs: number): [number, number, number] {
    const newest = this.#samples.at(-1)
    if (newest === undefined) return [0, 0, 0]
    const rates = SPANS_SECONDS.map(span => {
      const oldest = this.#samples.at(-1 - span) ?? this.#samples[0]!
      const elapsedMs = newest.atMs - oldest.atMs
      const difference = names.reduce((sum, name) => sum + (newest[name] - oldest[name]), 0)
      return elapsedMs > 0 ? (difference * perMs) / elapsedMs : 0
    })
    return rates as [number, number, number]
  }
}
