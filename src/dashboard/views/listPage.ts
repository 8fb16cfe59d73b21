import { html } from 'hono/html'
import type { z } from 'zod'
import {
  type Html,
  PAGINATION_FIELDS,
  type Page,
  type PageQuery,
  page,
  type TablePage,
  tablePageSchema,
  type View
} from '../page.ts'
import { orderOf, type Sorting } from '../sorting.ts'
import type { ClusterSource } from '../source.ts'
import type { Text } from '../texts/texts.ts'
import { actionLink, type Column, pager, search, table } from './html.ts'

/** A long list of objects that have kinds, such as topics. */
export interface List<R, Totals> {
  readonly path: string
  readonly summary: string
  readonly title: Text
  /** Kinds to choose from, besides those of users and all. */
  readonly kinds: readonly Text[]
  readonly texts: {
    readonly ofUsers: Text
    readonly all: Text
    readonly none: Text
    readonly unmatched: Text
  }
  /** Action that creates an object. */
  readonly create: { readonly name: string; readonly title: Text }
  readonly row: z.ZodType<R>
  readonly load: (source: ClusterSource, query: PageQuery) => Promise<TablePage<R> & Totals>
  readonly sorting: Sorting<never>
  /** Figures of all rows, shown above the table. */
  readonly totals?: {
    readonly fields: z.ZodRawShape
    readonly show: (totals: Totals, view: View) => Html | string
  }
  readonly columns: (view: View) => readonly Column<R>[]
}

/** Creates the page of a list, with a search by name and kind. */
export function listPage<R, Totals = unknown>(list: List<R, Totals>): Page {
  const { path, summary, title, kinds, texts, create, load, sorting, totals, columns } = list
  const kind = {
    name: 'kind',
    label: 'Kind',
    options: [['', texts.ofUsers], ['all', texts.all], ...kinds.map(each => [each, each] as const)]
  } as const
  return page({
    path,
    summary,
    fields: {
      ...PAGINATION_FIELDS,
      kind: `all, or one of ${kinds.join(', ')}; default: ${texts.ofUsers.toLowerCase()}`,
      sort: `one of ${Object.keys(sorting.keys).join(', ')}, after - for descending order; default: ${sorting.byDefault}`
    },
    response: tablePageSchema(list.row, totals?.fields) as z.ZodType<TablePage<R> & Totals>,
    load,
    show: (part, view) => {
      const nothing = view.query.of('q').trim() === '' ? texts.none : texts.unmatched
      return {
        title: view.translate(title),
        links: html`${actionLink(view, create.name, create.title)}`,
        body: html`${totals?.show(part, view)}${search(view, 'Search by name', kind)}
${table(view, { rows: part.rows, empty: nothing, order: orderOf(sorting, view.query) }, columns(view))}${pager(view, part, 'kind', 'sort', 'live')}
<small>${view.translate('≥: a part is missing. ≈: an estimate. –: unknown.')}</small>`
      }
    }
  })
}
