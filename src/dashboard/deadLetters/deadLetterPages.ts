import { html } from 'hono/html'
import { MESSAGES_FIELDS } from '../messages/messages.ts'
import { messageColumns, moreFilters, olderLink, searchFields } from '../messages/messageTable.ts'
import { type Html, PAGINATION_FIELDS, page, type View } from '../page.ts'
import {
  actionLink,
  numberColumn,
  pager,
  reasonCell,
  search,
  table,
  UNKNOWN,
  wrapping,
  zonedText
} from '../views/html.ts'
import {
  type DeadLetters,
  deadLettersResponse,
  groupsResponse,
  loadDeadLetters,
  loadGroups
} from './deadLetters.ts'
import { reasonTable } from './reasons.ts'

const { topic: _, ...OF_MESSAGES } = MESSAGES_FIELDS
const FIELDS = { ...OF_MESSAGES, reason: 'a `pattern` from `reasons`' }

export const DEAD_LETTER_PAGES = [
  page({
    path: '/dead-letters',
    summary: 'Consumer groups with dead letters',
    fields: PAGINATION_FIELDS,
    response: groupsResponse,
    load: loadGroups,
    show: (part, view) => ({
      title: view.translate('Dead letters'),
      body: html`${search(view, 'Search by name')}
${table(view, { rows: part.rows, empty: 'No dead letters.' }, [
  {
    title: 'Group',
    of: ({ group }) => html`<a href="${pathOf(view, group)}">${group}</a>`
  },
  numberColumn('Dead letters', ({ letters }) => letters),
  numberColumn('Unresolved', ({ waiting }) => waiting)
])}${pager(view, part)}`
    })
  }),
  page({
    path: '/dead-letters/:group',
    summary: 'Dead letters of a consumer group, newest first',
    fields: FIELDS,
    response: deadLettersResponse,
    load: loadDeadLetters,
    show: (letters, view) => {
      const group = view.query.of('group')
      return {
        title: view.translate('Dead letters of {0}', group),
        links: letters.waiting === 0 || letters.waiting === null ? html`` : allLinks(group, view),
        body: deadLettersBody(group, letters, view)
      }
    }
  })
]

/** Creates the links to the actions on all dead letters that the search finds. */
function allLinks(group: string, view: View): Html {
  const search = searchFields(view.query, Object.keys(FIELDS))
  const found = { group, ...search, beforeMs: String(Math.round(view.nowMs)) }
  return Object.keys(search).length === 0
    ? html`${actionLink(view, 'resendDeadLetters', 'Resend all', { group })}${actionLink(view, 'discardDeadLetters', 'Discard all', found)}`
    : html`${actionLink(view, 'resendDeadLetters', 'Resend all found', { group, ...search })}${actionLink(view, 'discardDeadLetters', 'Discard all found', found)}`
}

function pathOf({ to }: View, group: string): string {
  return to(`/dead-letters/${encodeURIComponent(group)}`)
}

function deadLettersBody(
  group: string,
  { rows, olderMs, reasons, ...counts }: DeadLetters,
  view: View
): Html {
  const { translate, to, query, mayChange } = view
  const names = Object.keys(FIELDS)
  const selected = Object.keys(searchFields(query, names))
  const exported = to(`/api/dead-letters/${encodeURIComponent(group)}/export`)
  const key = translate('Key or message id')
  const isUpperLimit = counts.waiting !== 0 && rows.some(({ resentMs }) => resentMs > 0)
  const mayResend = mayChange && counts.waiting !== null
  const reason = query.of('reason')
  return html`${reasons === null || reasons.rows.length === 0 ? '' : html`<div class="reasons">${reasonTable(reasons, group, view)}</div>`}
${reason === '' ? '' : html`<p>${translate('Reason')}: <span class="long">${reason}</span> <a href="${pathOf(view, group)}">${translate('All')}</a></p>`}
<form class="search many" role="search">${reason === '' ? '' : html`<input type="hidden" name="reason" value="${reason}">`}
<input name="key" value="${query.of('key')}" placeholder="${key}" aria-label="${key}">
<button>${translate('Search')}</button>
${moreFilters(view)}
</form>
<p class="pager">${translate(isUpperLimit ? '{0} in all, at most {1} unresolved' : '{0} in all, {1} unresolved', counts.letters, counts.waiting ?? UNKNOWN)}</p>
<form method="post" action="${to('/actions/resendDeadLetters')}">
<input type="hidden" name="group" value="${group}"><input type="hidden" name="selected" value="true">
${selected.map(name => html`<input type="hidden" name="${name}" value="${query.of(name)}">`)}
${table(view, { rows, empty: 'No dead letters.' }, [
  {
    title: 'Select',
    of: ({ id }) => html`<input type="checkbox" name="ids" value="${id}" aria-label="${id}">`
  },
  ...messageColumns(view).filter(({ title }) => title === 'Message'),
  { title: 'Stored', of: ({ storeMs }) => twoLines(storeMs) },
  { title: 'Keys', of: ({ key }) => wrapping(key) },
  {
    title: 'Topic',
    of: ({ topic, tag }) =>
      html`${wrapping(topic)}${tag === '' ? '' : html`<small class="long">${translate('Tag')}: ${tag}</small>`}`
  },
  { title: 'Reason', of: ({ reason }) => reasonCell(reason) },
  {
    title: 'State',
    of: ({ resentMs, isDiscarded }) =>
      resentMs === 0
        ? isDiscarded
          ? translate('Discarded')
          : ''
        : html`<span class="good">${translate('Resent')}</span><small>${twoLines(resentMs)}</small>`
  }
])}
${
  rows.length === 0
    ? ''
    : html`<p class="buttons">${mayResend ? html`<button>${translate('Resend selected')}</button> <button formaction="${to('/actions/discardDeadLetters')}">${translate('Discard selected')}</button> ` : ''}<button formmethod="get" formaction="${exported}">${translate('Export')}</button>
<button formmethod="get" formaction="${exported}" name="format" value="jsonl">${translate('Export as JSON Lines')}</button>
<small>${translate('Without a selection, all that were found are exported.')}</small></p>`
}</form>
${olderLink(view, olderMs, names)}`
}

/** Puts a time below its date, so that the column stays narrow. */
function twoLines(wallMs: number): Html {
  const [day, ...clock] = zonedText(wallMs).split(' ')
  return html`<time>${day}</time> <time>${clock.join(' ')}</time>`
}
