import { trafficOf } from '../../admin/index.ts'
import { type Logger, PeriodicTask, reasonOf } from '../../platform/index.ts'
import type { ClusterSource } from '../source.ts'
import { userTopics } from '../topics/topics.ts'
import type { History } from './history.ts'
import { seriesOf } from './series.ts'

/** Minimum interval between samples, ms. */
const PERIOD_MS = 10_000
/**
 * Fraction of the time that sampling may take. Brokers spend less than this fraction of a core on
 * it, however many topics and groups they have.
 */
const DUTY_CYCLE = 0.01
/** Number of topics whose rate is queried in one round. Rates are means over a minute. */
const TOPICS_PER_ROUND = 200

/** Samples the metrics of brokers, topics and groups for the charts. */
export class Sampler {
  readonly #source: ClusterSource
  readonly #history: History
  readonly #logger: Logger
  /** Last known rates by topic, in the order in which they were queried. */
  readonly #rates = new Map<string, number>()
  readonly #task: PeriodicTask

  constructor(source: ClusterSource, history: History, logger: Logger) {
    this.#source = source
    this.#history = history
    this.#logger = logger
    this.#task = new PeriodicTask(source.clock, () => this.#sample())
  }

  start(): void {
    this.#task.after(0)
  }

  /** Ends quickly if the admin client was closed before. */
  close(): Promise<void> {
    return this.#task.stop()
  }

  /** Resolves to the delay until the next sample, ms. */
  async #sample(): Promise<number> {
    const { clock } = this.#source
    const startMs = clock.monotonicMs()
    try {
      await this.#history.add(clock.wallMs(), await this.#collectMetrics())
    } catch (error) {
      this.#logger.warn('LMQ8104: Sampling for the charts failed', {
        reason: reasonOf(error).split('\n')[0]!
      })
    }
    const tookMs = clock.monotonicMs() - startMs
    return Math.max(PERIOD_MS, tookMs / DUTY_CYCLE) - tookMs
  }

  async #collectMetrics(): Promise<Map<string, number>> {
    const metrics = new Map<string, number>()
    const add = (name: string, value: number): void => {
      metrics.set(name, (metrics.get(name) ?? 0) + value)
    }
    const locations = await this.#source.locations()
    for (const location of locations) {
      const { broker, address } = location
      const { putTps, getTps } = trafficOf(await this.#source.runtimeStats(address))
      add(seriesOf.brokerIn(broker), putTps ?? 0)
      add(seriesOf.brokerOut(broker), getTps ?? 0)
      for (const [group, topics] of (await this.#source.overview(location)).backlogs)
        for (const [topic, { lag, getTps }] of topics) {
          add(seriesOf.groupLag(group), lag)
          add(seriesOf.groupOut(group), getTps)
          add(seriesOf.topicOut(topic), getTps)
        }
    }
    await this.#queryTopics(locations.map(({ address }) => address))
    for (const [topic, rate] of this.#rates) add(seriesOf.topicIn(topic), rate)
    return metrics
  }

  /** Queries the rates of the least recently queried topics. */
  async #queryTopics(brokers: readonly string[]): Promise<void> {
    const known = new Set(await userTopics(this.#source))
    for (const name of this.#rates.keys()) if (!known.has(name)) this.#rates.delete(name)
    const fresh = [...known].filter(name => !this.#rates.has(name))
    for (const name of [...fresh, ...this.#rates.keys()].slice(0, TOPICS_PER_ROUND)) {
      let rate = 0
      for (const address of brokers) rate += await this.#source.putRate(address, name)
      this.#rates.delete(name)
      this.#rates.set(name, rate)
    }
  }
}
