import { html } from 'hono/html'
import { z } from 'zod'
import { compareText } from '../../protocol/index.ts'
import { progressOf } from '../groups/groups.ts'
import { type Html, type PageQuery, page, type View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { chart } from '../views/chart.ts'
import { groupLink, numberColumn, table, topicLink } from '../views/html.ts'
import { seriesOf } from './series.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const TOP = 10
/** Maximum number of series per request. */
const SERIES_MAX = 20

/** Spans of time to choose from, ms. */
const SPANS = { hour: HOUR_MS, '6 hours': 6 * HOUR_MS, day: DAY_MS, '30 days': 30 * DAY_MS }
type SpanName = keyof typeof SPANS
const SPAN_NAMES = Object.keys(SPANS) as SpanName[]

const TIME_FIELDS = {
  span: `one of ${SPAN_NAMES.join(', ')}; default: hour`,
  day: 'yyyy-MM-dd, for that day instead'
}

/** Returns the time that the fields `span` and `day` select, by default the last hour. */
function spanOf(query: PageQuery, nowMs: number): { fromMs: number; toMs: number } {
  // Without an offset, the time is local.
  const dayMs = new Date(`${query.of('day')}T00:00`).getTime()
  if (!Number.isNaN(dayMs)) return { fromMs: dayMs, toMs: Math.min(nowMs, dayMs + DAY_MS) }
  const span = SPAN_NAMES.find(name => name === query.of('span')) ?? 'hour'
  return { fromMs: nowMs - SPANS[span], toMs: nowMs }
}

const historyResponse = z.object({
  fromMs: z.number().describe('time of the first value, ms since 1970'),
  stepMs: z.number().describe('interval between values'),
  series: z.array(
    z.object({
      name: z.string(),
      values: z.array(z.number().nullable()).readonly().describe('null: not known')
    })
  )
})
export type HistoryResponse = z.output<typeof historyResponse>

/** Returns the series listed in the field `series`, one per line. */
async function loadHistory(source: ClusterSource, query: PageQuery): Promise<HistoryResponse> {
  const nowMs = source.clock.wallMs()
  const { fromMs, toMs } = spanOf(query, nowMs)
  const names = query.of('series').split('\n').filter(Boolean).slice(0, SERIES_MAX)
  const { series, ...place } = await source.history.read(names, fromMs, toMs, nowMs)
  return { ...place, series: series.map((values, i) => ({ name: names[i]!, values })) }
}

const top = z.array(
  z.object({
    name: z.string(),
    mean: z.number().describe('mean of what was measured in the 24 hours before the end')
  })
)

const chartsResponse = z.object({
  brokers: z.array(z.string()).describe('names of the broker groups'),
  topics: top.describe('topics that received the most messages per second'),
  groups: top.describe('consumer groups with the largest mean lag'),
  lags: z
    .array(z.object({ name: z.string(), lag: z.int() }))
    .describe('consumer groups with the largest lag now')
})
export type Charts = z.output<typeof chartsResponse>

async function loadCharts(source: ClusterSource, query: PageQuery): Promise<Charts> {
  const { toMs } = spanOf(query, source.clock.wallMs())
  const { brokers } = await source.clusters()
  const behind = (await progressOf(source, { of: () => '' })).filter(({ lag }) => lag > 0)
  return {
    lags: behind.slice(0, TOP).map(({ name, lag }) => ({ name, lag })),
    brokers: [...brokers.keys()].sort(compareText),
    topics: await source.history.top('topic', 'in', toMs, TOP),
    groups: await source.history.top('group', 'lag', toMs, TOP)
  }
}

export const CHART_PAGE = page({
  path: '/charts',
  summary: 'Largest topics and consumer groups of a day',
  fields: TIME_FIELDS,
  response: chartsResponse,
  load: loadCharts,
  show: (charts, view) => ({ title: view.translate('Charts'), body: chartsBody(charts, view) })
})

/** Time series, for scripts and for the charts on pages. */
export const HISTORY = {
  path: '/history',
  summary: 'Time series',
  fields: {
    series:
      'names of up to 20 series, one in a line, such as "topic Orders in", "group billing lag"',
    ...TIME_FIELDS
  },
  response: historyResponse,
  load: loadHistory
}

function chartsBody({ brokers, topics, groups, lags }: Charts, view: View): Html {
  const { translate, query } = view
  const titled = (names: readonly string[], series: (name: string) => string): [string, string][] =>
    names.map(name => [name, series(name)])
  const behind = [...(query.of('day') === '' ? lags : []), ...groups].map(({ name }) => name)
  return html`<form class="search"><span class="choices">${SPAN_NAMES.map(span => html`<a href="?${new URLSearchParams({ span }).toString()}"${isChosen(span, view) ? html` aria-current="true"` : ''}>${translate(span)}</a>`)}</span>
<label>${translate('Day')} <input type="date" name="day" value="${query.of('day')}"></label> <button>${translate('Show')}</button></form>
<div class="charts">
${chart(view, 'Messages in per second', titled(brokers, seriesOf.brokerIn))}
${chart(view, 'Messages out per second', titled(brokers, seriesOf.brokerOut))}
${chart(
  view,
  'Largest topics, messages per second',
  titled(
    topics.map(({ name }) => name),
    seriesOf.topicIn
  )
)}
${chart(view, 'Largest lags, messages', titled([...new Set(behind)].slice(0, TOP), seriesOf.groupLag))}
</div>
<div class="charts"><div>${table(
    view,
    { title: 'Largest topics', rows: topics, empty: 'Nothing was measured yet.' },
    [
      { title: 'Topic', of: ({ name }) => topicLink(view, name) },
      numberColumn('In/s, mean of 24 hours', ({ mean }) => mean)
    ]
  )}</div><div>${table(
    view,
    { title: 'Largest lags now', rows: lags, empty: 'No group has a lag.' },
    [
      { title: 'Group', of: ({ name }) => groupLink(view, name) },
      numberColumn('Lag', ({ lag }) => lag)
    ]
  )}</div></div>`
}

function isChosen(span: SpanName, { query }: View): boolean {
  return query.of('day') === '' && (query.of('span') || 'hour') === span
}
