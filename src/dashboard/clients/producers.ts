import { html } from 'hono/html'
import { z } from 'zod'
import { compareText, type ProducerInfo } from '../../client/index.ts'
import {
  matchesSearch,
  PAGINATION_FIELDS,
  type PageQuery,
  page,
  paginate,
  type TablePage,
  tablePageSchema
} from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { noWrap, pager, search, table, time, UNKNOWN } from '../views/html.ts'
import { softwareOf } from './software.ts'

const producerRow = z.object({
  group: z.string(),
  clientId: z.string(),
  address: z.string(),
  language: z.string(),
  version: z.string(),
  lastMs: z.number().describe('time of its last heartbeat, ms since 1970')
})
export type ProducerRow = z.output<typeof producerRow>
const producersResponse = tablePageSchema(producerRow)

/**
 * Returns connected producers whose group, id or address contains the field `q`. A producer is
 * connected to the brokers that it sends to, including followers.
 */
async function loadProducers(
  source: ClusterSource,
  query: PageQuery
): Promise<TablePage<ProducerRow>> {
  const tables = (await source.members()).map(address =>
    // Another broker may know what this one does not.
    source.admin.brokers.producers(address).catch(() => new Map<string, ProducerInfo[]>())
  )
  const found = new Map<string, ProducerRow>()
  for (const table of await Promise.all(tables))
    for (const [group, producers] of table)
      for (const producer of producers) {
        const { clientId, remoteIP, lastUpdateTimestamp: lastMs } = producer
        const key = `${group} ${clientId}`
        if ((found.get(key)?.lastMs ?? 0) >= lastMs) continue
        found.set(key, { group, clientId, address: remoteIP, ...softwareOf(producer), lastMs })
      }
  const matching = [...found.values()].filter(({ group, clientId, address }) =>
    matchesSearch(`${group} ${clientId} ${address}`, query)
  )
  matching.sort((a, b) => compareText(a.group, b.group) || compareText(a.clientId, b.clientId))
  return paginate(matching, query)
}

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
