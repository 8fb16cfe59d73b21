import type { ServiceShape } from '../harness/options.ts'
import type { ServiceLatencies } from '../loads/serviceWindow.ts'
import { known, median } from './figures.ts'

/** CPU times are for one message with all its deliveries, in µs. */
export interface ServiceReport extends ServiceLatencies {
  readonly leaderUs: number
  /** Sum of both. */
  readonly followersUs: number
  readonly loadUs: number
}

/** The rounds of one system at one rate. */
export interface ServiceSeries {
  readonly system: string
  readonly rate: number
  readonly reports: ServiceReport[]
}

export const SERVICES_HEAD: readonly string[] = [
  '| messages/s | system | send p50 ms | p99 ms | to the consumer p50 ms | p99 ms | lowest – highest p99 | delivered | failed sends, pulls | leader µs | both followers µs | load µs |',
  '|---|---|---|---|---|---|---|---|---|---|---|---|'
]

export function shapeName({ topics, groupsPerTopic, tags }: ServiceShape): string {
  return `${topics} topics, ${topics * groupsPerTopic} groups${tags === 0 ? '' : `, ${tags} tags`}`
}

function figuresOf({ reports }: ServiceSeries, figure: keyof ServiceReport): number[] {
  return reports.map(report => report[figure] ?? Number.NaN)
}

/** Returns NaN if a round lacks the figure. */
export function serviceMedian(series: ServiceSeries, figure: keyof ServiceReport): number {
  const figures = figuresOf(series, figure)
  return figures.some(Number.isNaN) ? Number.NaN : median(figures)
}

/** Returns a line of medians, but with the lowest delivered share and the failures of all rounds. */
export function serviceLine(series: ServiceSeries): string {
  const ms = (value: number): string => known(value, each => each.toFixed(1))
  const sum = (figure: keyof ServiceReport): number =>
    figuresOf(series, figure).reduce((a, b) => a + b, 0)
  const p99s = figuresOf(series, 'consumerP99Ms')
  const cells = [
    series.rate,
    series.system,
    ms(serviceMedian(series, 'sendP50Ms')),
    ms(serviceMedian(series, 'sendP99Ms')),
    ms(serviceMedian(series, 'consumerP50Ms')),
    ms(serviceMedian(series, 'consumerP99Ms')),
    `${ms(Math.min(...p99s))} – ${ms(Math.max(...p99s))}`,
    // Rounded down, so that 100 % means all.
    `${Math.floor(1_000 * Math.min(...figuresOf(series, 'deliveredShare'))) / 10} %`,
    `${sum('failedSends')}, ${sum('failedPulls')}`,
    serviceMedian(series, 'leaderUs').toFixed(0),
    serviceMedian(series, 'followersUs').toFixed(0),
    serviceMedian(series, 'loadUs').toFixed(0)
  ]
  return `| ${cells.join(' | ')} |`
}
