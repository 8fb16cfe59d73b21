import { html } from 'hono/html'
import { timeText } from '../../admin/index.ts'
import type { Html, PageQuery, TablePage, View } from '../page.ts'
import type { Order } from '../sorting.ts'
import type { Text } from '../texts/texts.ts'

const numbers = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 })
/** Unknown values are shown as a dash, never as a number. */
export const UNKNOWN = '–'

export function number(value: number | null | undefined): string {
  return value == null ? UNKNOWN : numbers.format(value)
}

/** Returns the minutes by which this server's time zone is ahead of UTC at a time. */
export function zoneMinutes(wallMs: number): number {
  return -new Date(wallMs).getTimezoneOffset()
}

/** Returns this server's time zone at a time, such as `UTC+8` or `UTC-3:30`. */
export function zoneText(wallMs: number): string {
  const minutes = zoneMinutes(wallMs)
  if (minutes === 0) return 'UTC'
  const [hours, rest] = [Math.floor(Math.abs(minutes) / 60), Math.abs(minutes) % 60]
  return `UTC${minutes < 0 ? '-' : '+'}${hours}${rest === 0 ? '' : `:${rest}`}`
}

/** Formats a time with this server's time zone. */
export function zonedText(wallMs: number): string {
  return `${timeText(wallMs)} ${zoneText(wallMs)}`
}

/** As `zonedText`; 0 is no time. */
export function time(wallMs: number | null | undefined): Html | string {
  return wallMs == null || wallMs <= 0 ? UNKNOWN : html`<time>${zonedText(wallMs)}</time>`
}

export function percent(fraction: number | null | undefined): string {
  return fraction == null || fraction < 0 ? UNKNOWN : `${numbers.format(fraction * 100)} %`
}

const SIZE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

export function size(bytes: number | null): string {
  if (bytes === null) return UNKNOWN
  const power = SIZE_UNITS.findLastIndex((_, at) => at === 0 || bytes >= 1_024 ** at)
  return `${number(bytes / 1_024 ** power)} ${SIZE_UNITS[power]}`
}

/** Formats ms in the largest unit of which there are two. */
export function duration(ms: number | null, { translate }: View): string {
  if (ms === null) return UNKNOWN
  if (ms < 120_000) return translate('{0} s', Math.ceil(ms / 1_000))
  const hours = ms / 3_600_000
  if (hours < 2) return translate('{0} min', Math.round(hours * 60))
  return hours < 48 ? translate('{0} hours', hours) : translate('{0} days', hours / 24)
}

/** Marks a figure that lacks a part. */
export function atLeast(text: string, isPartial: boolean): string {
  return isPartial && text !== UNKNOWN ? `≥ ${text}` : text
}

/** A column with its title and cells. Numbers are right-aligned. */
export interface Column<T> {
  readonly title: Text
  readonly of: (row: T) => Html | string
  readonly isNumber?: boolean
  /** The key of the list's `Sorting` by which its title sorts. */
  readonly sort?: string | undefined
}

/** Creates a right-aligned column. Values that are not formatted yet are passed to `number`. */
export function numberColumn<T>(
  title: Text,
  read: (row: T) => Html | string | number | null | undefined,
  sort?: string
): Column<T> {
  const of = (row: T): Html | string => {
    const value = read(row)
    return value == null || typeof value === 'number' ? number(value) : value
  }
  return { title, of, isNumber: true, sort }
}

/**
 * Creates a table, or the text `empty` if it has no rows, below the heading `title`. On a phone,
 * each row becomes a card with the titles beside the values.
 */
export function table<T>(
  view: View,
  { title, rows, empty, order }: { title?: Text; rows: readonly T[]; empty: Text; order?: Order },
  columns: readonly Column<NoInfer<T>>[]
): Html {
  const { translate } = view
  const head = title === undefined ? '' : html`<h2>${translate(title)}</h2>\n`
  if (rows.length === 0) return html`${head}<p class="empty">${translate(empty)}</p>`
  const titles = columns.map(({ title }) => translate(title))
  return html`${head}<div class="scroll"><table>
<thead><tr>${columns.map(column => heading(view, column, order))}</tr></thead>
<tbody>${rows.map(row => html`<tr>${columns.map((column, i) => html`<td${kind(column.isNumber)} data-title="${titles[i]}"><div>${column.of(row)}</div></td>`)}</tr>`)}</tbody>
</table></div>`
}

/** Creates a column's title. The first click sorts numbers descending, and the next reverses. */
function heading(
  { translate, query }: View,
  { title, isNumber = false, sort }: Column<never>,
  order?: Order
): Html {
  if (sort === undefined) return html`<th${kind(isNumber)}>${translate(title)}</th>`
  const current = order?.key === sort ? order : null
  const isDescending = current === null ? isNumber : !current.isDescending
  const href = linkWith(query, { sort: isDescending ? `-${sort}` : sort }, ['kind', 'live'])
  const state = current && html` aria-sort="${current.isDescending ? 'descending' : 'ascending'}"`
  const hint = translate(isDescending ? 'Sort descending' : 'Sort ascending')
  return html`<th${kind(isNumber)}${state}><a href="${href}" title="${hint}">${translate(title)}</a></th>`
}

/** Returns a link to the same page with new fields, its search, and the `kept` fields. */
function linkWith(query: PageQuery, changed: Record<string, string>, kept: string[]): string {
  const fields = new URLSearchParams(changed)
  for (const name of ['q', ...kept]) if (query.of(name) !== '') fields.set(name, query.of(name))
  return `?${String(fields)}`
}

function kind(isNumber = false): Html | string {
  return isNumber ? html` class="number"` : ''
}

/** Formats a list of names and values. */
export function definitionList(pairs: readonly (readonly [string, Html | string])[]): Html {
  return html`<dl>${pairs.map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`
}

/** A choice of a search form: values with their names. */
export interface Choice {
  readonly name: string
  readonly label: Text
  readonly options: readonly (readonly [value: string, text: Text])[]
}

/** Creates a search form for the same page. */
export function search({ translate, query }: View, label: Text, choice?: Choice): Html {
  return html`<form class="search" role="search">
<input type="search" name="q" value="${query.of('q')}" placeholder="${translate(label)}" aria-label="${translate(label)}">
${choice === undefined ? '' : html`<select name="${choice.name}" aria-label="${translate(choice.label)}">${choice.options.map(([value, text]) => html`<option value="${value}"${value === query.of(choice.name) ? html` selected` : ''}>${translate(text)}</option>`)}</select>`}
${query.of('sort') === '' ? '' : html`<input type="hidden" name="sort" value="${query.of('sort')}">`}
<button>${translate('Search')}</button>
</form>`
}

/** Shows which part of a table this is, with links to the neighbouring parts. */
export function pager(
  { translate, query }: View,
  part: TablePage<unknown>,
  ...more: string[]
): Html {
  const link = (page: number, text: Text): Html =>
    html`<a href="${linkWith(query, { page: String(page) }, more)}">${translate(text)}</a>`
  const { page, pages, total } = part
  return html`<p class="pager">${pages === 1 ? translate('{0} in all', total) : translate('{0} in all, page {1} of {2}', total, page, pages)}
${page > 1 ? link(page - 1, 'Previous') : ''} ${page < pages ? link(page + 1, 'Next') : ''}</p>`
}

/** Creates a link to an action, which only administrators see. */
export function actionLink(
  { translate, to, mayChange }: View,
  name: string,
  text: Text,
  fields: Readonly<Record<string, string>> = {}
): Html | string {
  return mayChange
    ? html`<a class="button" href="${to(`/actions/${name}`, fields)}">${translate(text)}</a> `
    : ''
}

/** Length above which a name may wrap anywhere so that tables fit, characters. */
const NO_WRAP_MAX = 36

/** Keeps a short name on one line. */
export function noWrap(name: string): Html {
  return html`<span class="${name.length > NO_WRAP_MAX ? 'long' : 'whole'}">${name}</span>`
}

/** Lets a key or name wrap, in a table that has no room for a whole UUID. */
export function wrapping(name: string): Html | string {
  return name === '' ? '' : html`<span class="long">${name}</span>`
}

export function topicLink({ to }: View, name: string): Html {
  return html`<a href="${to(`/topics/${encodeURIComponent(name)}`)}">${noWrap(name)}</a>`
}

export function groupLink({ to }: View, name: string): Html {
  return html`<a href="${to(`/groups/${encodeURIComponent(name)}`)}">${noWrap(name)}</a>`
}

/** Returns the path of a message's page; `id` is the broker's. */
export function messagePath(id: string): string {
  return `/messages/${encodeURIComponent(id)}`
}

/** Shows the first lines of a failure's reason, which may be long and without spaces. */
export function reasonCell(reason: string): Html | string {
  return reason === '' ? UNKNOWN : html`<span class="reason" title="${reason}">${reason}</span>`
}

/** Sets the `mqadmin` commands in a sentence as code. */
export function withCommands(text: string): Html {
  const parts = text.split(/(mqadmin \w+(?: -b [\w.-]*\w)?)/)
  return html`${parts.map((part, at) => (at % 2 === 0 ? part : html`<code>${part}</code>`))}`
}
