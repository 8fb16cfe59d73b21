import { BoundedMap } from '../../platform/index.ts'
import type { BrokerOverview } from '../overview.ts'

/** Time over which a trend is measured, ms. */
const WINDOW_MS = 60_000
/** Shortest such time, and interval of the samples: consumers commit only every 5 s. */
const WINDOW_MS_MIN = 15_000
/** Longest such time, for a console that samples rarely. */
const WINDOW_MS_MAX = 600_000
const BROKERS_MAX = 1_000

type Sample = Pick<BrokerOverview, 'atMs' | 'lags'>

/** Returns by how many messages per second a group's lag shrinks; negative if it grows. */
export type LagTrend = (group: string) => number

/**
 * The recent lags at each broker group. The sums of the charts cannot serve: they fall when a
 * broker group goes down.
 */
export class LagTrends {
  readonly #samples = new BoundedMap<string, Sample[]>(BROKERS_MAX)

  /** Adds a sample, and returns the trend up to it; null without a sample that is old enough. */
  add(broker: string, { atMs, lags }: Sample): LagTrend | null {
    const ageOf = (sample: Sample): number => atMs - sample.atMs
    const samples = (this.#samples.get(broker) ?? []).filter(each => ageOf(each) <= WINDOW_MS_MAX)
    while (samples.length > 1 && ageOf(samples[1]!) >= WINDOW_MS) samples.shift()
    if (samples.every(each => ageOf(each) >= WINDOW_MS_MIN)) samples.push({ atMs, lags })
    this.#samples.set(broker, samples)
    const first = samples[0]!
    if (ageOf(first) < WINDOW_MS_MIN) return null
    return group => (((first.lags.get(group) ?? 0) - (lags.get(group) ?? 0)) * 1_000) / ageOf(first)
  }
}
