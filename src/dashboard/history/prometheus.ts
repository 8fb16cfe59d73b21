import { z } from 'zod'
import { fetchJson, reasonOf } from '../../platform/index.ts'
import type { TimeSeries, TimeSeriesSource, Top, Values } from './history.ts'
import { type Metric, partsOfSeries, type Subject } from './series.ts'

const TIMEOUT_MS = 10_000
/** Maximum number of values per series, which is as many as a chart can show. */
const VALUES_MAX = 720
/** Usual scrape interval, ms. */
const STEP_MS = 15_000
/** Shortest time over which rates are taken, s: it must span two scrapes. */
const RATE_S = 120

/** Metrics of brokers, with RocketMQ's names. */
const METRICS: Readonly<Record<Metric, string>> = {
  in: 'rocketmq_messages_in_total',
  out: 'rocketmq_messages_out_total',
  lag: 'rocketmq_consumer_lag_messages'
}
const LABELS: Readonly<Record<Subject, string>> = {
  broker: 'node_id',
  topic: 'topic',
  group: 'consumer_group'
}

const response = z.union([
  z.object({ status: z.literal('error'), error: z.string() }),
  z.object({
    status: z.literal('success'),
    data: z.object({
      result: z.array(
        z.object({
          metric: z.record(z.string(), z.string()),
          /** Time in s since 1970, and value. */
          value: z.tuple([z.number(), z.string()]).optional(),
          values: z.array(z.tuple([z.number(), z.string()])).default([])
        })
      )
    })
  })
])

/** Reads time series from a Prometheus server that scrapes the brokers. */
export class Prometheus implements TimeSeriesSource {
  readonly #url: URL
  readonly #clusters: () => Promise<Iterable<string>>

  /** `url` is the server's base URL. It may monitor other clusters too. */
  constructor(url: string, clusters: () => Promise<Iterable<string>>) {
    this.#url = new URL(url.replace(/\/?$/, '/'))
    this.#clusters = clusters
  }

  async read(names: readonly string[], fromMs: number, toMs: number): Promise<TimeSeries> {
    const stepMs = Math.max(STEP_MS, Math.ceil((toMs - fromMs) / VALUES_MAX / 1_000) * 1_000)
    const first = Math.floor(fromMs / stepMs)
    const count = Math.max(0, Math.floor(toMs / stepMs) - first + 1)
    const clusters = await this.#selector()
    const series = names.map(async (name): Promise<Values> => {
      const values = new Array<number | null>(count).fill(null)
      const { subject, object, figure } = partsOfSeries(name)
      const selector = `${clusters},${LABELS[subject]}=${JSON.stringify(object)}`
      const [found] = await this.#query('query_range', {
        query: `sum(${rangeExpression(figure, selector, Math.max(RATE_S, stepMs / 1_000))})`,
        start: (first * stepMs) / 1_000,
        end: ((first + count - 1) * stepMs) / 1_000,
        step: stepMs / 1_000
      })
      for (const [atS, value] of found?.values ?? [])
        values[Math.round((atS * 1_000) / stepMs) - first] = Number(value)
      return values
    })
    return { fromMs: first * stepMs, stepMs, series: await Promise.all(series) }
  }

  async top(subject: Subject, figure: Metric, toMs: number, count: number): Promise<Top[]> {
    const label = LABELS[subject]
    const selector = `${await this.#selector()},is_system="false",topic!~"%.*"`
    const found = await this.#query('query', {
      query: `topk(${count}, sum by (${label}) (${rangeExpression(figure, selector, 86_400)}))`,
      time: toMs / 1_000
    })
    return found.map(({ metric, value }) => ({
      name: metric[label] ?? '',
      mean: Number(value?.[1])
    }))
  }

  async #selector(): Promise<string> {
    const names = Array.from(await this.#clusters(), name => name.replace(/\W/g, '\\$&'))
    return `cluster=~${JSON.stringify(names.join('|'))}`
  }

  async #query(
    call: 'query' | 'query_range',
    fields: Readonly<Record<string, string | number>>
  ): Promise<Extract<z.output<typeof response>, { status: 'success' }>['data']['result']> {
    const url = new URL(`api/v1/${call}`, this.#url)
    for (const [name, value] of Object.entries(fields)) url.searchParams.set(name, String(value))
    const fetched = await fetchJson(url, TIMEOUT_MS).then(
      json => response.parse(json),
      (error: unknown) => ({ status: 'error' as const, error: reasonOf(error) })
    )
    if (fetched.status === 'error')
      throw new Error(`Prometheus at ${this.#url.host}: ${fetched.error}`)
    return fetched.data.result
  }
}

/**
 * Returns a PromQL expression for the mean of a metric over some seconds, or the rate of a counter.
 */
function rangeExpression(figure: Metric, selector: string, seconds: number): string {
  const call = figure === 'lag' ? 'avg_over_time' : 'rate'
  return `${call}(${METRICS[figure]}{${selector}}[${seconds}s])`
}
