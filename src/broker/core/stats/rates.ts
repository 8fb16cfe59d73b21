import type { Clock, Timer } from '../../../platform/index.ts'

/** Cumulative counters at one moment. */
export type RateCounters = Record<(typeof COUNTER_NAMES)[number], number>

const SAMPLE_PERIOD_MS = 1_000
/** Spans in GET_BROKER_RUNTIME_INFO, s. */
const SPANS_SECONDS = [10, 60, 600] as const
const SAMPLES_KEPT = 601
const COUNTER_NAMES = ['putMessages', 'getFound', 'getMissed', 'getMessages'] as const
/** A time, the counters, and the busy time of the event loop. */
const CELLS_PER_SAMPLE = COUNTER_NAMES.length + 2
const BUSY_CELL = CELLS_PER_SAMPLE - 1

/**
 * Rates over the last 10, 60 and 600 s, from a sample each second. The samples are in a ring:
 *
 *   cells: [t0 p0 f0 m0 g0 b0 | t1 p1 f1 m1 g1 b1 | … ]   newest at (count - 1) % 601
 */
export class RuntimeRates {
  readonly #clock: Clock
  readonly #counters: RateCounters
  readonly #busyMs: () => number
  readonly #cells = new Float64Array(SAMPLES_KEPT * CELLS_PER_SAMPLE)
  #count = 0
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
    const at = (this.#count % SAMPLES_KEPT) * CELLS_PER_SAMPLE
    this.#cells[at] = this.#clock.monotonicMs()
    for (let i = 0; i < COUNTER_NAMES.length; i++)
      this.#cells[at + 1 + i] = this.#counters[COUNTER_NAMES[i]!]
    this.#cells[at + BUSY_CELL] = this.#busyMs()
    this.#count++
  }

  /**
   * Returns the sum of the named counters per second, over the last 10, 60 and 600 s. Uses shorter
   * spans after a start, so that there are always three numbers: tools fail on an empty one.
   */
  perSecond(...names: (keyof RateCounters)[]): [number, number, number] {
    return this.#growth(
      names.map(name => 1 + COUNTER_NAMES.indexOf(name)),
      1_000
    )
  }

  /** Returns the busy fraction of the event loop's time, 0 to 1, over the same spans. */
  utilization(): [number, number, number] {
    return this.#growth([BUSY_CELL], 1)
  }

  /** Whether the span of 60 s is complete. */
  get coversMinute(): boolean {
    return this.#count > SPANS_SECONDS[1]
  }

  #growth(cells: readonly number[], perMs: number): [number, number, number] {
    const rates = SPANS_SECONDS.map(span => {
      const reach = Math.min(span, this.#count - 1, SAMPLES_KEPT - 1)
      if (reach < 1) return 0
      const newest = this.#at(this.#count - 1)
      const oldest = this.#at(this.#count - 1 - reach)
      const elapsedMs = this.#cells[newest]! - this.#cells[oldest]!
      let difference = 0
      for (const cell of cells)
        difference += this.#cells[newest + cell]! - this.#cells[oldest + cell]!
      return elapsedMs > 0 ? (difference * perMs) / elapsedMs : 0
    })
    return rates as [number, number, number]
  }

  #at(sample: number): number {
    return (sample % SAMPLES_KEPT) * CELLS_PER_SAMPLE
  }
}
