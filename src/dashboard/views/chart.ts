import { html } from 'hono/html'
import { type Html, timeOf, type View } from '../page.ts'
import type { Text } from '../texts/texts.ts'
import { zoneMinutes, zoneText } from './html.ts'

/**
 * Creates a chart of series, given as titles and names (see `seriesOf`). It shows the time that the
 * page's fields `span` and `day` select. Without scripts, nothing is shown. The browser runs the
 * script once, however many charts name it.
 */
export function chart(
  { translate, query, to, nowMs }: View,
  title: Text,
  series: readonly (readonly [title: string, name: string])[]
): Html {
  const fields = {
    series: series.map(([, name]) => name).join('\n'),
    span: query.of('span'),
    day: query.of('day')
  }
  const titles = JSON.stringify(series.map(([title]) => title))
  // Forms take their times in the console's zone, so charts show that one instead of the browser's.
  const shownMs = timeOf(`${fields.day}T12:00`) ?? nowMs
  return html`<figure class="card"><figcaption>${translate(title)}</figcaption>
<div class="chart" data-from="${to('/api/history', fields)}" data-titles="${titles}" data-time="${translate('Time')}" data-zone="${zoneText(shownMs)}" data-zone-minutes="${zoneMinutes(shownMs)}" data-empty="${translate('Nothing was measured yet.')}"></div>
<script type="module" src="${to('/charts.js')}"></script></figure>`
}
