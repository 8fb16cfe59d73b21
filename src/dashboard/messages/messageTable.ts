import { html } from 'hono/html'
import type { Html, PageQuery, View } from '../page.ts'
import { type Column, noWrap, numberColumn, time, zoneText } from '../views/html.ts'
import { FILTER_FIELDS, type MessageRow } from './search.ts'

/** Columns of lists of messages. The text is a link to the message. */
export function messageColumns({ to, translate }: View): Column<MessageRow>[] {
  return [
    {
      title: 'Message',
      of: ({ id, text }) =>
        html`<a class="preview" href="${to(`/messages/${id}`)}">${text.trim() || translate('(empty)')}</a>`
    },
    { title: 'Stored', of: ({ storeMs }) => time(storeMs) },
    { title: 'Queue', of: ({ broker, queueId }) => noWrap(`${broker} ${queueId}`) },
    numberColumn('Offset', ({ offset }) => offset),
    { title: 'Tag', of: ({ tag }) => noWrap(tag) },
    { title: 'Keys', of: ({ key }) => noWrap(key) },
    numberColumn('Bytes', ({ bytes }) => bytes)
  ]
}

/** Creates inputs for the fields that select messages by content. */
export function filterInputs({ translate, query }: View): Html {
  const inputs = [
    ['tag', translate('Tag')],
    ['property', translate('Property, or name=value')],
    ['text', translate('Text in the body')],
    ['json', translate('JSON path=value')]
  ] as const
  return html`${inputs.map(([name, label]) => html`<input name="${name}" value="${query.of(name)}" placeholder="${label}" aria-label="${label}"> `)}`
}

/** Creates the inputs for time and content, folded away unless one of them is in use. */
export function moreFilters(view: View): Html {
  const names = ['since', 'until', ...Object.keys(FILTER_FIELDS)]
  const isUsed = names.some(name => view.query.of(name) !== '')
  return html`<details${isUsed ? html` open` : ''}><summary>${view.translate('More filters')}</summary>
<div class="search many">${timeInputs(view)}${filterInputs(view)}</div></details>`
}

function timeInputs({ translate, query, nowMs }: View): Html {
  const inputs = [
    ['since', translate('Stored since')],
    ['until', translate('until')]
  ] as const
  return html`${inputs.map(([name, label]) => html`<label>${label} <input type="datetime-local" step="1" name="${name}" value="${query.of(name)}"></label> `)}<small>${zoneText(nowMs)}</small>`
}

/** Returns those of the named fields that have a value, without the position of the page. */
export function searchFields(query: PageQuery, names: readonly string[]): Record<string, string> {
  const used = names.filter(name => name !== 'before' && query.of(name) !== '')
  return Object.fromEntries(used.map(name => [name, query.of(name)]))
}

/** Creates a link to messages that are older than those of this page; empty if there are none. */
export function olderLink(
  { translate, query }: View,
  olderMs: number | null,
  names: readonly string[]
): Html | string {
  if (olderMs === null) return ''
  const fields = new URLSearchParams({ ...searchFields(query, names), before: String(olderMs) })
  return html`<p class="pager">${translate('These are not all: older messages were not searched yet.')} ${translate('Searched back to')} ${time(olderMs)} <a href="?${String(fields)}">${translate('Older')}</a></p>`
}
