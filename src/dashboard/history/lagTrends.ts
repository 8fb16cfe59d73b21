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
    const older = samples.filter(each => ageOf(each) >= WINDOW_MS_MIN)
    if (older.length === 0) return null
    return group => {
      const lagOf = (sample: Pick<Sample, 'lags'>): number => sample.lags.get(group) ?? 0
      // Measured from before a burst, a lag that is falling would seem to grow.
      const peak = older.reduce((max, each) => (lagOf(each) > lagOf(max) ? each : max))
      return ((lagOf(peak) - lagOf({ lags })) * 1_000) / ageOf(peak)
    }
  }
}
