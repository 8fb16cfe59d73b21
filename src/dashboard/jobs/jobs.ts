/** Recurring jobs: their list, and the action that removes one. */
import { html } from 'hono/html'
import { z } from 'zod'
import { jobCommands } from '../../admin/index.ts'
import { REPEATING_JOB } from '../../protocol/index.ts'
import { action, commandLine, labelled, nameField } from '../action.ts'
import { NotFoundError } from '../errors.ts'
import { preview } from '../messages/bodies.ts'
import { matchesSearch, PAGINATION_FIELDS, page, paginate, tablePageSchema } from '../page.ts'
import { actionLink, noWrap, pager, search, table, time, topicLink } from '../views/html.ts'

const jobRow = z.object({
  topic: z.string(),
  name: z.string(),
  cron: z.string(),
  timeZone: z.string(),
  nextAtMs: z.number().describe('next tick, ms since 1970'),
  endAtMs: z.number().nullable().describe('its end, ms since 1970; null if it has none'),
  account: z.string().describe('the account that wrote it; empty without access control'),
  isSuspended: z.boolean().describe('whether that account may no longer publish'),
  text: z.string().describe('beginning of the body')
})

export const JOB_PAGE = page({
  path: '/jobs',
  summary: 'Recurring jobs, by topic and name',
  fields: PAGINATION_FIELDS,
  response: tablePageSchema(jobRow),
  load: async ({ admin }, query) => {
    const all = await admin.jobs.repeating()
    const found = all.filter(({ topic, name }) => matchesSearch(`${topic} ${name}`, query))
    const part = paginate(found, query)
    // Parsing drops the fields that the API does not have.
    const rows = part.rows.map(job =>
      jobRow.parse({ ...job, text: preview(Buffer.from(job.body)) })
    )
    return { ...part, rows }
  },
  show: (part, view) => ({
    title: view.translate('Recurring jobs'),
    body: html`${search(view, 'Search by name')}
${table(view, { rows: part.rows, empty: 'No recurring jobs.' }, [
  {
    title: 'Job name',
    of: ({ topic, name }) =>
      html`<a href="${view.to('/messages', { topic, property: `${REPEATING_JOB}=${name}` })}">${noWrap(name)}</a>`
  },
  { title: 'Topic', of: ({ topic }) => topicLink(view, topic) },
  {
    title: 'Schedule',
    of: ({ cron, timeZone, endAtMs }) =>
      html`<code>${noWrap(cron)}</code><small>${cron.startsWith('@every') ? '' : timeZone}</small>${endAtMs === null ? '' : html`<small>${view.translate('Until')} ${time(endAtMs)}</small>`}`
  },
  { title: 'Account', of: ({ account }) => account },
  {
    title: 'Next delivery',
    of: ({ nextAtMs, isSuspended }) => (isSuspended ? view.translate('Suspended') : time(nextAtMs))
  },
  { title: 'Body', of: ({ text }) => html`<span class="preview">${text}</span>` },
  {
    title: 'Actions',
    of: ({ topic, name }) => actionLink(view, 'removeRepeatingJob', 'Delete', { topic, name })
  }
])}${pager(view, part)}`
  })
})

export const removeRepeatingJob = action({
  name: 'removeRepeatingJob',
  title: 'Delete recurring job',
  fields: z.object({ topic: nameField('Topic'), name: labelled(z.string().min(1), 'Job name') }),
  isComplete: true,
  isDangerous: true,
  effect: async ({ topic, name }, { source, translate }) => {
    const job = (await source.admin.jobs.repeating(topic)).find(each => each.name === name)
    if (job === undefined) throw new NotFoundError('{0} has no recurring job {1}', [topic, name])
    return [
      translate(
        '{0} receives no further messages of {1} ({2}, {3}).',
        topic,
        name,
        job.cron,
        job.timeZone
      ),
      translate('An application that defines the job at startup will recreate it.')
    ]
  },
  commands: async named => [commandLine(jobCommands.removeRepeatingJob, named)],
  next: () => '/jobs'
})
