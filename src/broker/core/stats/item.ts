interface Sample {
  atMs: number
  value: number
  times: number
}

/** Statistics of an item over a time window (RocketMQ `StatsSnapshot`). */
export interface Span {
  sum: number
  /** Sum per second. */
  tps: number
  /** Average per count. */
  avgpt: number
}

const noSpan: Span = { sum: 0, tps: 0, avgpt: 0 }

class Window {
  readonly #samples: Sample[] = []
  readonly #periodMs: number
  readonly #kept: number

  constructor(periodMs: number, kept: number) {
    this.#periodMs = periodMs
    this.#kept = kept
  }

  sample(atMs: number, value: number, times: number): void {
    // The first sample needs one to compare with. RocketMQ takes a zero one a period earlier.
    if (this.#samples.length === 0)
      this.#samples.push({ atMs: atMs - this.#periodMs, value: 0, times: 0 })
    this.#samples.push({ atMs, value, times })
    if (this.#samples.length > this.#kept) this.#samples.shift()
  }

  span(): Span {
    const first = this.#samples[0]
    const last = this.#samples.at(-1)
    if (first === undefined || last === undefined || last === first) return noSpan
    const sum = last.value - first.value
    const times = last.times - first.times
    const elapsedMs = last.atMs - first.atMs
    return {
      sum,
      tps: elapsedMs > 0 ? (sum * 1_000) / elapsedMs : 0,
      avgpt: times > 0 ? sum / times : 0
    }
  }
}

export const SAMPLE_PERIOD_MS = 10_000
const SAMPLES_PER_TEN_MINUTES = 60
export const SAMPLES_PER_HOUR = 360
const MINUTE_SAMPLES = 7
const HOUR_SAMPLES = 7
const DAY_SAMPLES = 25

/** A counted quantity. The hot path adds to `value` and `times`; sampling does the rest. */
export class StatItem {
  value = 0
  times = 0
  readonly #minute = new Window(SAMPLE_PERIOD_MS, MINUTE_SAMPLES)
  readonly #hour = new Window(SAMPLE_PERIOD_MS * SAMPLES_PER_TEN_MINUTES, HOUR_SAMPLES)
  readonly #day = new Window(SAMPLE_PERIOD_MS * SAMPLES_PER_HOUR, DAY_SAMPLES)
  #sampledTimes = 0
  #idleSamples = 0

  /** Whether nothing was added for a day, so that all spans are 0. */
  get isIdle(): boolean {
    return this.#idleSamples > SAMPLES_PER_HOUR * DAY_SAMPLES
  }

  add(value: number, times: number): void {
    this.value += value
    this.times += times
  }

  /**
   * Samples the current values. `round` counts from 1: every 60th sample is kept for the hour,
   * every 360th for the day.
   */
  sample(round: number, nowMs: number): void {
    this.#idleSamples = this.times === this.#sampledTimes ? this.#idleSamples + 1 : 0
    this.#sampledTimes = this.times
    this.#minute.sample(nowMs, this.value, this.times)
    if (round % SAMPLES_PER_TEN_MINUTES === 0) this.#hour.sample(nowMs, this.value, this.times)
    if (round % SAMPLES_PER_HOUR === 0) this.#day.sample(nowMs, this.value, this.times)
  }

  spans(): { minute: Span; hour: Span; day: Span } {
    return { minute: this.#minute.span(), hour: this.#hour.span(), day: this.#day.span() }
  }
}
