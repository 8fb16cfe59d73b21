import { html } from 'hono/html'
import { filterInputs, messageColumns } from '../messages/messageTable.ts'
import { FILTER_FIELDS } from '../messages/search.ts'
import { type Html, page, type View } from '../page.ts'
import { table } from '../views/html.ts'
import { loadTail, TAIL_FIELDS, type Tail, tailResponse } from './tail.ts'

export const TAIL_PAGE = page({
  path: '/messages/tail',
  summary: 'Messages of a topic as they arrive',
  fields: TAIL_FIELDS,
  response: tailResponse,
  load: loadTail,
  show: (tail, view) => ({ title: view.translate('Live messages'), body: tailBody(tail, view) })
})

/**
 * The script `tail.js` loads the page with the address of `data-next` and adds its rows. Without
 * scripts, the page shows the latest messages.
 */
function tailBody({ rows, skipped, next }: Tail, view: View): Html {
  const { translate, to, query } = view
  const topic = query.of('topic')
  const fields: Record<string, string> = { topic, after: next }
  for (const name of Object.keys(FILTER_FIELDS))
    if (query.of(name) !== '') fields[name] = query.of(name)
  return html`<form class="search many" role="search">
<input name="topic" value="${topic}" placeholder="${translate('Topic')}" aria-label="${translate('Topic')}" required>
${filterInputs(view)}
<button>${translate('Follow')}</button>
<label><input type="checkbox" id="pause"> ${translate('Pause')}</label>
</form>
${
  topic === ''
    ? ''
    : html`<div id="tail" role="log" data-next="${to('/messages/tail', fields)}">
${skipped === 0 ? '' : html`<p class="warn">${translate('{0} messages were skipped, because too many arrived.', skipped)}</p>`}
${table(view, { rows, empty: 'No new messages yet.' }, messageColumns(view))}</div>
<script type="module" src="${to('/tail.js')}"></script>`
}`
}
