import { html } from 'hono/html'
import { PAGINATION_FIELDS, page } from '../page.ts'
import { noWrap, pager, search, table, time, UNKNOWN } from '../views/html.ts'
import { loadProducers, producersResponse } from './producers.ts'

export const PRODUCER_PAGE = page({
  path: '/producers',
  summary: 'Connected producers of all groups',
  fields: PAGINATION_FIELDS,
  response: producersResponse,
  load: loadProducers,
  show: (part, view) => ({
    title: view.translate('Producers'),
    body: html`${search(view, 'Search by group, id or address')}
${table(
  view,
  {
    rows: part.rows,
    empty: view.query.of('q').trim() === '' ? 'No producer is connected.' : 'No producer matches.'
  },
  [
    { title: 'Group name', of: ({ group }) => noWrap(group) },
    { title: 'Client', of: ({ clientId }) => noWrap(clientId) },
    { title: 'Address', of: ({ address }) => address },
    { title: 'Language', of: ({ language }) => language },
    { title: 'Version', of: ({ version }) => version || UNKNOWN },
    { title: 'Last heartbeat', of: ({ lastMs }) => time(lastMs) }
  ]
)}${pager(view, part)}`
  })
})
