import type { HtmlEscapedString } from 'hono/utils/html'
import { z } from 'zod'
import type { ClusterSource } from './source.ts'
import type { Translate } from './texts/texts.ts'

export type Html = HtmlEscapedString | Promise<HtmlEscapedString>

/**
 * The parameters of a request. `of` returns a path parameter or form field, or '' if it is missing.
 * Multiple values are joined by commas.
 */
export interface PageQuery {
  of(name: string): string
  /** Whether a person waits for the page, so that it may omit slow figures. The API waits. */
  readonly isInteractive?: boolean
}

/** The viewer of a page. */
export interface View {
  readonly translate: Translate
  readonly query: PageQuery
  /** Whether the viewer is an administrator. */
  readonly mayChange: boolean
  /** Time of the request, ms since 1970. */
  readonly nowMs: number
  /** Returns the address of a path of the console, which may lie below a base path. */
  readonly to: (path: string, fields?: Readonly<Record<string, string>>) => string
}

export interface RenderedPage {
  readonly title: string
  readonly body: Html
  /** Links beside the title, such as those to actions. */
  readonly links?: Html
  /** Address of a page that the viewer gets instead. */
  readonly redirect?: string
}

/** Data that `/api` returns as JSON. */
export interface Data {
  /** Path with parameters as `:name`. */
  readonly path: string
  /** One sentence for the OpenAPI document. */
  readonly summary: string
  /** Fields of the query with their descriptions. */
  readonly fields: Readonly<Record<string, string>>
  /** Shape of the data. */
  readonly response: z.ZodType
  /** Whether `load` uses one of the brokers' limited search slots. */
  readonly isSearch?: boolean
  readonly load: (source: ClusterSource, query: PageQuery) => Promise<object>
}

/** A file that `/api` returns. */
export interface FileContent {
  readonly name: string
  /** Media type. */
  readonly type: string
  /** The content, generated while it is sent, so that it may be large. */
  readonly parts: AsyncGenerator<Uint8Array>
}

/** A page: its data and its view. */
export interface Page extends Data {
  readonly show: (model: object, view: View) => RenderedPage
}

export function page<M extends object>(input: {
  path: string
  summary: string
  fields?: Readonly<Record<string, string>>
  response: z.ZodType<M>
  isSearch?: boolean
  load: (source: ClusterSource, query: PageQuery) => Promise<M>
  show: (model: M, view: View) => RenderedPage
}): Page {
  // `show` receives the result of `load`.
  return { fields: {}, ...input, show: input.show as Page['show'] }
}

/** Whether the text contains the field `q`, ignoring case. */
export function matchesSearch(text: string, query: PageQuery): boolean {
  return text.toLowerCase().includes(query.of('q').trim().toLowerCase())
}

/**
 * Parses ms since 1970, or a date and time, by default in this server's time zone. Returns null for
 * anything else.
 */
export function timeOf(text: string): number | null {
  const wallMs = /^\d+$/.test(text) ? Number(text) : new Date(text).getTime()
  return Number.isSafeInteger(wallMs) ? wallMs : null
}

/** Rows of a long table per page. */
const ROWS = 50

/** Fields that `paginate` and `matchesSearch` read. */
export const PAGINATION_FIELDS = { q: 'text that names must contain', page: 'page number, from 1' }

export interface TablePage<T> {
  readonly rows: readonly T[]
  /** Page number, from 1. */
  readonly page: number
  readonly pages: number
  readonly total: number
}

/** `totals` describes further fields, about all rows. */
export function tablePageSchema<T extends z.ZodType>(
  row: T,
  totals: z.ZodRawShape = {}
): z.ZodType<TablePage<z.output<T>>> {
  return z.object({
    ...totals,
    rows: z.array(row).readonly(),
    page: z.int(),
    pages: z.int(),
    total: z.int().describe('rows on all pages')
  }) as unknown as z.ZodType<TablePage<z.output<T>>>
}

/** Returns the part of a table that the field `page` selects. */
export function paginate<T>(rows: readonly T[], query: PageQuery): TablePage<T> {
  const pages = Math.max(1, Math.ceil(rows.length / ROWS))
  const requested = Number(query.of('page')) || 1
  const page = Math.min(Math.max(1, Math.floor(requested)), pages)
  return { rows: rows.slice((page - 1) * ROWS, page * ROWS), page, pages, total: rows.length }
}
