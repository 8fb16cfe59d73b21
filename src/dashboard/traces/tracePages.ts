import { html } from 'hono/html'
import { SystemTopic } from '../../protocol/index.ts'
import { type Html, page, type View } from '../page.ts'
import { numberColumn, table, time } from '../views/html.ts'
import { loadTraces, type TraceRow, tracesResponse } from './traces.ts'

/** Width of the time line, and of its shortest bar. */
const LINE_WIDTH = 240
const BAR_WIDTH_MIN = 3

export const TRACE_PAGE = page({
  path: '/traces',
  summary: 'Who sent and consumed a message, and when',
  fields: {
    id: 'id that the producer received',
    topic: `trace topic; default: ${SystemTopic.TRACE}`
  },
  response: tracesResponse,
  load: loadTraces,
  show: ({ traces }, view) => {
    const { translate, query } = view
    const [id, topic] = [query.of('id'), query.of('topic')]
    return {
      title: translate('Trace'),
      body: html`<form class="search" role="search">
<input name="id" value="${id}" placeholder="${translate('Message id')}" aria-label="${translate('Message id')}" required>
<input name="topic" value="${topic}" placeholder="${SystemTopic.TRACE}" aria-label="${translate('Trace topic')}">
<button>${translate('Search')}</button>
</form>${id.trim() === '' ? '' : timeLine(traces, view)}`
    }
  }
})

/** Creates a table of events with a bar for each on a common time line. */
export function timeLine(traces: readonly TraceRow[], view: View): Html {
  const { translate } = view
  const known = traces.filter(({ startMs }) => startMs > 0)
  const firstMs = Math.min(...known.map(({ startMs }) => startMs))
  const lastMs = Math.max(...known.map(({ startMs, costMs }) => startMs + costMs))
  const scale = (LINE_WIDTH - BAR_WIDTH_MIN) / Math.max(1, lastMs - firstMs)
  const bar = ({ startMs, costMs, success }: TraceRow): Html | string =>
    startMs > 0
      ? html`<svg class="line" width="${LINE_WIDTH}" height="12" aria-hidden="true"><rect class="${success ? '' : 'bad'}" x="${(startMs - firstMs) * scale}" width="${BAR_WIDTH_MIN + costMs * scale}" height="12" rx="1.5"/></svg>`
      : ''
  return table(view, { rows: traces, empty: 'No trace found.' }, [
    {
      title: 'Event',
      of: ({ kind, success }) =>
        success ? translate(kind) : `${translate(kind)}, ${translate('failed')}`
    },
    { title: 'Group name', of: ({ group }) => group },
    { title: 'Client', of: ({ clientAddress }) => clientAddress },
    { title: 'Time', of: ({ startMs }) => time(startMs) },
    numberColumn('After, ms', ({ startMs }) => (startMs > 0 ? startMs - firstMs : null)),
    numberColumn('Duration, ms', ({ costMs }) => costMs),
    { title: 'Time line', of: bar }
  ])
}
