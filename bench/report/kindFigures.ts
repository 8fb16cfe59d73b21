import { KINDS, type KindReport } from '../loads/kindLoad.ts'
import { median } from './figures.ts'

/** The rounds of one system with one kind of message. */
export interface KindSeries {
  readonly system: string
  readonly kind: string
  readonly reports: KindReport[]
}

export const KINDS_HEAD: readonly string[] = [
  '| kind | system | messages/s | of plain | leader µs | times plain | follower µs | client µs |',
  '|---|---|---|---|---|---|---|---|'
]

export function kindMedian({ reports }: KindSeries, figure: keyof KindReport): number {
  return median(reports.map(report => report[figure]))
}

/** Returns a figure as a multiple of that of the same system's plain messages. */
function timesPlain(all: readonly KindSeries[], of: KindSeries, figure: keyof KindReport): number {
  const plain = all.find(({ system, kind }) => system === of.system && kind === KINDS[0]!.name)!
  return kindMedian(of, figure) / kindMedian(plain, figure)
}

export function kindLine(all: readonly KindSeries[], series: KindSeries): string {
  const cells = [
    series.kind,
    series.system,
    kindMedian(series, 'messagesPerSecond').toFixed(0),
    timesPlain(all, series, 'messagesPerSecond').toFixed(2),
    kindMedian(series, 'leaderUs').toFixed(0),
    timesPlain(all, series, 'leaderUs').toFixed(1),
    kindMedian(series, 'followerUs').toFixed(0),
    kindMedian(series, 'clientUs').toFixed(0)
  ]
  return `| ${cells.join(' | ')} |`
}
