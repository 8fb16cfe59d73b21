import { html } from 'hono/html'
import { z } from 'zod'
import { compareText } from '../protocol/index.ts'
import { type AuditEntry, auditEntry } from './audit.ts'
import {
  type Html,
  matchesSearch,
  PAGINATION_FIELDS,
  type Page,
  page,
  paginate,
  tablePageSchema,
  type View
} from './page.ts'
import type { ClusterSource } from './source.ts'
import { isEnglish, type Text, valueText } from './texts/texts.ts'
import { noWrap, pager, search, table, time, wrapping } from './views/html.ts'

const auditEvent = z.object({
  time: z.string().describe('ISO 8601'),
  account: z.string(),
  onBehalfOf: z.string().optional().describe('user of a console or proxy'),
  address: z.string(),
  action: z.string(),
  resource: z.string(),
  outcome: z.string().describe('done, failed, unknown, denied or unauthenticated'),
  reason: z.string().optional(),
  details: z.string().optional(),
  count: z.int().optional().describe('number of denials, if more than one'),
  server: z.string(),
  id: z.string()
})
type AuditEvent = z.output<typeof auditEvent>

export const AUDIT_PAGES = [
  trailPage('/audit/changes', 'Changes at brokers', false),
  trailPage('/audit/denials', 'Denials at brokers', true),
  page({
    path: '/audit',
    summary: 'Changes made through the console, newest first',
    fields: PAGINATION_FIELDS,
    response: tablePageSchema(auditEntry),
    load: (source, query) => {
      const found = withOutcomes(source.audit.recent).filter(({ user, action, commands }) =>
        matchesSearch([user, action, ...commands].join('\n'), query)
      )
      return Promise.resolve(paginate(found, query))
    },
    show: (part, view) => ({
      title: view.translate('Audit log'),
      links: linksOf('/audit', view),
      body: html`${search(view, 'Search by user or command')}
${table(view, { rows: part.rows, empty: 'No changes yet.' }, [
  { title: 'Time', of: ({ atMs }) => time(atMs) },
  { title: 'User', of: ({ user }) => noWrap(user) },
  {
    title: 'Change',
    of: ({ effect, chinese = effect }) =>
      wrapping((isEnglish(view.translate) ? effect : chinese).join(' '))
  },
  { title: 'Outcome', of: ({ outcome }) => noWrap(valueText(outcome, view.translate)) },
  { title: 'Command', of: ({ commands }) => html`<code class="long">${commands.join('\n')}</code>` }
])}${pager(view, part)}`
    })
  })
]

function linksOf(current: string, { to, translate }: View): Html {
  const link = (path: string, title: Text): Html =>
    html`<a href="${to(path)}"${path === current ? html` aria-current="true"` : ''}>${translate(title)}</a>`
  return html`<span class="choices">${link('/audit', 'Changes in the console')}
${link('/audit/changes', 'Changes at brokers')}
${link('/audit/denials', 'Denials at brokers')}</span>`
}

function trailPage(
  path: string,
  title: 'Changes at brokers' | 'Denials at brokers',
  denials: boolean
): Page {
  return page({
    path,
    summary: `${title}, from their audit trail, newest first`,
    fields: PAGINATION_FIELDS,
    response: tablePageSchema(auditEvent),
    load: async (source, query) => paginate(await eventsOf(source, denials, query.of('q')), query),
    show: (part, view) => ({
      title: view.translate(title),
      links: linksOf(path, view),
      body: html`${search(view, 'Search by user or resource')}
${table(view, { rows: part.rows, empty: 'No events.' }, [
  { title: 'Time', of: event => time(Date.parse(event.time)) },
  {
    title: 'User',
    of: ({ account, onBehalfOf: user }) => noWrap(user ? `${account} (${user})` : account)
  },
  { title: 'Address', of: ({ address }) => address },
  {
    title: 'Command',
    of: ({ action, details = '' }) => html`${action} <code class="long">${details}</code>`
  },
  { title: 'Resource', of: ({ resource }) => wrapping(resource) },
  { title: 'Outcome', of: event => noWrap(outcomeText(event, view)) },
  { title: 'Broker', of: ({ server }) => server }
])}${pager(view, part)}`
    })
  })
}

function outcomeText({ outcome, count, reason }: AuditEvent, view: View): string {
  return `${valueText(outcome, view.translate)}${count === undefined ? '' : ` × ${count}`}${reason ? `: ${reason}` : ''}`
}

/** Changes are replicated within a group, but each member has its own denials. */
async function eventsOf(
  source: ClusterSource,
  denials: boolean,
  text: string
): Promise<AuditEvent[]> {
  const responding = await source.brokers()
  const members = await source.members()
  const lists = await Promise.all(
    (denials ? members : responding).map(address =>
      source.admin.auth.auditTrail(address, { denials, filter: text.trim() }).catch(error => {
        // A follower may be down.
        if (responding.includes(address)) throw error
        return []
      })
    )
  )
  return lists.flat().sort((a, b) => compareText(b.time, a.time))
}

/** Omits the start entries of changes that have ended. Entries are sorted newest first. */
function withOutcomes(entries: readonly AuditEntry[]): AuditEntry[] {
  const ended = new Map<string, number>()
  return entries.filter(({ atMs: _, outcome, ...change }) => {
    const key = JSON.stringify(change)
    const count = ended.get(key) ?? 0
    const isStart = outcome === 'started'
    ended.set(key, isStart ? Math.max(0, count - 1) : count + 1)
    return !isStart || count === 0
  })
}
