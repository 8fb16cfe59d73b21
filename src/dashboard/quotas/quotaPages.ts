import { html } from 'hono/html'
import type { QuotaKind } from '../../client/index.ts'
import { type Html, page, type View } from '../page.ts'
import { actionLink, number, numberColumn, search, table, UNKNOWN } from '../views/html.ts'
import { sizeText } from './quotaActions.ts'
import {
  KINDS,
  loadQuotas,
  QUOTA_TITLES,
  type QuotaRow,
  type Quotas,
  quotasResponse
} from './quotas.ts'

export const QUOTA_PAGE = page({
  path: '/quotas',
  summary: 'Quotas of accounts and their usage, in each broker group',
  fields: { q: 'text that an account must contain' },
  response: quotasResponse,
  load: loadQuotas,
  show: (quotas, view) => ({
    title: view.translate('Quotas'),
    links: html`${actionLink(view, 'changeQuotas', 'Change quotas')}`,
    body: quotasBody(quotas, view)
  })
})

function quotasBody({ isEnforced, rows }: Quotas, view: View): Html {
  const { translate } = view
  return html`${isEnforced ? '' : html`<p class="notice">${translate('Quotas have no effect on brokers without access control.')}</p>`}
<p>${translate('Usage / quota. Each broker group counts for itself.')}</p>
${search(view, 'Search by name')}
${table(view, { rows, empty: 'No users.' }, [
  {
    title: 'User',
    of: ({ account }) => html`<span class="whole">${account || translate('(default)')}</span>`
  },
  { title: 'Broker', of: ({ cluster, broker }) => `${cluster} / ${broker}` },
  ...KINDS.map(kind => numberColumn(QUOTA_TITLES[kind], (row: QuotaRow) => cellOf(row, kind))),
  numberColumn('Rejected requests', row => (row.account === '' ? UNKNOWN : number(row.rejections))),
  {
    title: 'Actions',
    of: ({ account, cluster, broker }) =>
      actionLink(view, 'changeQuotas', 'Change', { user: account, place: `${cluster}/${broker}` })
  }
])}`
}

function cellOf({ account, limits, usage }: QuotaRow, kind: QuotaKind): string {
  const textOf = kind.includes('Bytes') ? (bytes: number) => sizeText(bytes, 1) : number
  const limit = limits[kind] === undefined ? '∞' : textOf(limits[kind])
  return account === '' ? limit : `${textOf(usage[kind] ?? 0)} / ${limit}`
}
