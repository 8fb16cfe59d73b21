/** Statistics of an item over a time window (RocketMQ `StatsSnapshot`). */
export interface Span {
  sum: number
  /** Sum per second. */
  tps: number
  /** Average per count. */
  avgpt: number
}

const noSpan: Span = { sum: 0, tps: 0, avgpt: 0 }

/** Numbers per sample: its time in ms, the value and the count. */
const FIELDS = 3

class Window {
  /** Oldest first. An object for each sample would need three times the memory. */
  #samples: number[] = []
  readonly #periodMs: number
  readonly #kept: number

  constructor(periodMs: number, kept: number) {
    this.#periodMs = periodMs
    this.#kept = kept
  }

  sample(atMs: number, value: number, times: number): void {
    // The first sample needs one to compare with. RocketMQ takes a zero one a period earlier.
    if (this.#samples.length === 0) this.#samples = [atMs - this.#periodMs, 0, 0]
    const samples = this.#samples
    const last = samples.length - FIELDS
    // Unlike `push`, `concat` allocates no spare capacity.
    if (samples.length < this.#kept * FIELDS) this.#samples = samples.concat([atMs, value, times])
    else {
      for (let at = 0; at < last; at++) samples[at] = samples[at + FIELDS]!
      samples[last] = atMs
      samples[last + 1] = value
      samples[last + 2] = times
    }
  }

  span(): Span {
    const samples = this.#samples
    if (samples.length === 0) return noSpan
    const growth = (field: number): number => samples.at(field - FIELDS)! - samples[field]!
    const elapsedMs = growth(0)
    const sum = growth(1)
    const times = growth(2)
    return {
      sum,
      tps: elapsedMs > 0 ? (sum * 1_000) / elapsedMs : 0,
      avgpt: times > 0 ? sum / times : 0
    }
  }
}

export const SAMPLE_PERIOD_MS = 10_000
const SAMPLES_PER_TEN_MINUTES = 60
const SAMPLES_PER_HOUR = 360
export const HOUR_MS = SAMPLE_PERIOD_MS * SAMPLES_PER_HOUR
const MINUTE_SAMPLES = 7
const HOUR_SAMPLES = 7
const DAY_SAMPLES = 25

/** A counted quantity. The hot path adds to `value` and `times`; sampling does the rest. */
export class StatItem {
  value = 0
  times = 0
  readonly #minute = new Window(SAMPLE_PERIOD_MS, MINUTE_SAMPLES)
  readonly #hour = new Window(SAMPLE_PERIOD_MS * SAMPLES_PER_TEN_MINUTES, HOUR_SAMPLES)
  readonly #day = new Window(HOUR_MS, DAY_SAMPLES)
  #sampledTimes = 0
  #idleMs = 0

  /** Whether nothing was added for a day, so that all spans are 0. */
  get isIdle(): boolean {
    return this.#idleMs > HOUR_MS * DAY_SAMPLES
  }

  add(value: number, times: number): void {
    this.value += value
    this.times += times
  }

  /**
   * Samples the current values. `round` counts from 1: every 60th sample is kept for the hour,
   * every 360th for the day. `elapsedMs` is the time since the previous round.
   */
  sample(round: number, nowMs: number, elapsedMs: number): void {
    this.#idleMs = this.times === this.#sampledTimes ? this.#idleMs + elapsedMs : 0
    this.#sampledTimes = this.times
    this.#minute.sample(nowMs, this.value, this.times)
    if (round % SAMPLES_PER_TEN_MINUTES === 0) this.#hour.sample(nowMs, this.value, this.times)
    if (round % SAMPLES_PER_HOUR === 0) this.#day.sample(nowMs, this.value, this.times)
  }

  spans(): { minute: Span; hour: Span; day: Span } {
    return { minute: this.#minute.span(), hour: this.#hour.span(), day: this.#day.span() }
  }
}
