import { html } from 'hono/html'
import { type AuditEntry, auditEntry } from './audit.ts'
import { isFound, PART_FIELDS, page, partOf, partSchema } from './page.ts'
import { pager, search, table, time } from './views/html.ts'

export const AUDIT_PAGES = [
  page({
    path: '/audit',
    summary: 'Changes made through the console, newest first',
    fields: PART_FIELDS,
    response: partSchema(auditEntry),
    load: (source, query) => {
      const found = withOutcomes(source.audit.recent).filter(({ user, action, commands }) =>
        isFound([user, action, ...commands].join('\n'), query)
      )
      return Promise.resolve(partOf(found, query))
    },
    show: (part, view) => ({
      title: view.translate('Audit log'),
      body: html`${search(view, 'Search by user or command')}
${table(
  view,
  [
    { title: 'Time', of: ({ atMs }) => time(atMs) },
    { title: 'User', of: ({ user }) => user },
    { title: 'Change', of: ({ effect }) => effect.join(' ') },
    { title: 'Outcome', of: ({ outcome }) => outcome },
    { title: 'Command', of: ({ commands }) => html`<code>${commands.join('\n')}</code>` }
  ],
  part.rows,
  'No changes yet.'
)}${pager(view, part)}`
    })
  })
]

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
