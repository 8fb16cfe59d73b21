import { html } from 'hono/html'
import { type Html, page, type View } from '../page.ts'
import { chart } from '../views/chart.ts'
import { groupLink, numberColumn, table, topicLink } from '../views/html.ts'
import {
  type Charts,
  chartsResponse,
  historyResponse,
  loadCharts,
  loadHistory,
  SPANS,
  type SpanName,
  TIME_FIELDS,
  TOP
} from './charts.ts'
import { seriesOf } from './series.ts'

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
  return html`<form class="search"><span class="choices">${(Object.keys(SPANS) as SpanName[]).map(span => html`<a href="?${new URLSearchParams({ span }).toString()}"${isChosen(span, view) ? html` aria-current="true"` : ''}>${translate(span)}</a>`)}</span>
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
