/** A group's jobs in one topic, by state. The figures are those of `mq.counts`. */
import { html } from 'hono/html'
import { z } from 'zod'
import { ClientError, type JobCounts } from '../../client/index.ts'
import { loadReasons, reasonsResponse, reasonTable } from '../deadLetters/reasons.ts'
import {
  JOB_STATES,
  type JobState,
  jobListFields,
  jobTable,
  loadJobList,
  STATE_NAMES
} from '../messages/jobLists.ts'
import { type Html, type PageQuery, page, type View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { routeOf } from '../topics/topics.ts'
import { groupLink, number, topicLink } from '../views/html.ts'
import { type Group, loadGroup } from './groups.ts'
import { countsRow, jobsPath } from './jobCounts.ts'
import { keysPath } from './keys.ts'
import { limitRow, limitText } from './limits.ts'
import { pauseField, pauseLinks, pauseMark } from './pause.ts'

const jobsResponse = z.object({
  state: z.enum(JOB_STATES),
  counts: countsRow,
  pause: pauseField,
  limit: limitRow.nullable().describe('what holds the waiting jobs; null if nothing is known to'),
  isByKey: z.boolean().describe('whether the group consumes the topic by key'),
  ...jobListFields,
  unlisted: z.string().describe('why the jobs of this state cannot be listed; empty if they can'),
  reasons: reasonsResponse.nullable().describe('for the state `dead`; else null')
})
export type Jobs = z.output<typeof jobsResponse>

export const GROUP_JOB_PAGE = page({
  path: '/groups/:group/jobs/:topic',
  summary: "A consumer group's jobs in a topic, by state",
  fields: {
    state: `${JOB_STATES.join(', ')}; default: waiting`,
    after: '`next` of the previous page'
  },
  response: jobsResponse,
  isSearch: true,
  load: loadJobs,
  show: (jobs, view) => ({
    title: view.translate('Jobs of {0} in {1}', view.query.of('group'), view.query.of('topic')),
    links: pauseLinks(view.query.of('group'), jobs.pause, view),
    body: jobsBody(jobs, view)
  })
})

async function loadJobs(source: ClusterSource, query: PageQuery): Promise<Jobs> {
  const [group, topic] = [query.of('group'), query.of('topic')]
  await routeOf(source, topic)
  const { jobs, keyed, members, pause }: Group = await loadGroup(source, query, topic)
  const state = JOB_STATES.find(each => each === query.of('state')) ?? 'waiting'
  // If the counts are missing, this rejects with the reason.
  const counts: JobCounts = jobs[0]?.counts ?? (await source.admin.jobs.counts(topic, group))
  const isByKey = keyed.some(keys => keys.topic === topic)
  const limit = jobs[0]?.limit ?? null
  const known = {
    state,
    pause,
    counts,
    limit,
    isByKey,
    rows: [],
    next: '',
    unlisted: '',
    reasons: null
  }
  if (state === 'dead') return { ...known, reasons: await loadReasons(source, group) }
  try {
    return { ...known, ...(await loadJobList(source, { topic, group, state, members }, query)) }
  } catch (error) {
    if (!(error instanceof ClientError && error.code === 'REFUSED')) throw error
    return { ...known, unlisted: error.message }
  }
}

function jobsBody(jobs: Jobs, view: View): Html {
  const { translate, to, query } = view
  const [group, topic] = [query.of('group'), query.of('topic')]
  const { state, counts, limit } = jobs
  const tab = (each: JobState): Html =>
    html`<a href="${to(jobsPath(group, topic), { state: each })}"${each === state ? html` aria-current="true"` : ''}>${translate(STATE_NAMES[each])} <b>${number(counts[each])}</b></a>`
  const list = (): Html => {
    if (state === 'dead') return deadBody(jobs, group, topic, view)
    if (jobs.unlisted !== '') return html`<p class="empty">${jobs.unlisted}</p>`
    const nextPath = to(jobsPath(group, topic), { state, after: jobs.next })
    return jobTable(jobs, { group, state }, nextPath, view)
  }
  return html`<p class="origin"><span>${translate('Group')}: ${groupLink(view, group)}${pauseMark(jobs.pause, view)}</span> <span>${translate('Topic')}: ${topicLink(view, topic)}</span></p>
<p class="choices tabs">${JOB_STATES.map(tab)}</p>
${counts.isComplete ? '' : html`<p class="warn">${translate('There may be more: not all could be counted.')}</p>`}
${limit === null ? '' : html`<p class="notice held">${translate('Why jobs wait')}: ${limitText(limit, translate)}</p>`}
${list()}`
}

function deadBody({ reasons, isByKey }: Jobs, group: string, topic: string, view: View): Html {
  const { translate, to } = view
  return html`${reasonTable(reasons!, group, view)}
<p class="links"><a class="button" href="${to(`/dead-letters/${encodeURIComponent(group)}`)}">${translate('Dead letters')}</a>
${isByKey ? html`<a class="button" href="${to(keysPath({ group, topic }))}">${translate('Stuck keys')}</a>` : ''}</p>`
}
