import { html } from 'hono/html'
import type { z } from 'zod'
import {
  PAGINATION_FIELDS,
  type Page,
  type PageQuery,
  page,
  type TablePage,
  tablePageSchema,
  type View
} from '../page.ts'
import type { ClusterSource } from '../source.ts'
import type { Text } from '../texts/texts.ts'
import { actionLink, type Column, pager, search, table } from './html.ts'

/** A long list of objects that have kinds, such as topics. */
export interface List<R> {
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
  readonly load: (source: ClusterSource, query: PageQuery) => Promise<TablePage<R>>
  readonly columns: (view: View) => readonly Column<R>[]
}

/** Creates the page of a list, with a search by name and kind. */
export function listPage<R>(list: List<R>): Page {
  const { path, summary, title, kinds, texts, create, load, columns } = list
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
      kind: `all, or one of ${kinds.join(', ')}; default: ${texts.ofUsers.toLowerCase()}`
    },
    response: tablePageSchema(list.row),
    load,
    show: (part, view) => {
      const nothing = view.query.of('q').trim() === '' ? texts.none : texts.unmatched
      return {
        title: view.translate(title),
        links: html`${actionLink(view, create.name, create.title)}`,
        body: html`${search(view, 'Search by name', kind)}
${table(view, columns(view), part.rows, nothing)}${pager(view, part, 'kind')}`
      }
    }
  })
}
