/** The numbers of a group's jobs by state, on the group's page. */
import { html } from 'hono/html'
import { z } from 'zod'
import { ClientError } from '../../client/index.ts'
import { JOB_STATES, type JobState, STATE_NAMES } from '../messages/jobLists.ts'
import type { Html, View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import {
  atLeast,
  type Column,
  number,
  numberColumn,
  table,
  topicLink,
  UNKNOWN
} from '../views/html.ts'
import { limitOf, limitRow, limitText, type Workers } from './limits.ts'

/** Topics whose jobs the group's page counts. Each takes a search at the brokers. */
const TOPICS_MAX = 5

export const countsRow = z.object({
  waiting: z.int(),
  running: z.int(),
  delayed: z.int(),
  retrying: z.int(),
  dead: z.int(),
  isComplete: z.boolean().describe('false if `delayed` and `retrying` are lower bounds')
})

export const jobsOfTopic = z.object({
  topic: z.string(),
  counts: countsRow.describe('as from `mq.counts`'),
  limit: limitRow.nullable().describe('what holds the waiting jobs; null if nothing is known to')
})
type JobsOfTopic = z.output<typeof jobsOfTopic>

export function jobsPath(group: string, topic: string): string {
  return `/groups/${encodeURIComponent(group)}/jobs/${encodeURIComponent(topic)}`
}

/** Counts the jobs of the first topics. Stops if a broker cannot count, as RocketMQ's cannot. */
export async function countJobs(
  { admin }: ClusterSource,
  group: string,
  topics: readonly string[],
  workersOf: (topic: string) => Workers
): Promise<JobsOfTopic[]> {
  const rows: JobsOfTopic[] = []
  try {
    for (const topic of topics.slice(0, TOPICS_MAX)) {
      const counts = await admin.jobs.counts(topic, group)
      rows.push({ topic, counts, limit: limitOf(counts, workersOf(topic)) })
    }
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
  }
  return rows
}

export function jobCountTable(
  group: string,
  rows: readonly JobsOfTopic[],
  view: View
): Html | string {
  if (rows.length === 0) return ''
  const { translate } = view
  const columns: Column<JobsOfTopic>[] = [
    { title: 'Topic', of: ({ topic }) => topicLink(view, topic) },
    ...JOB_STATES.map(state =>
      numberColumn(STATE_NAMES[state], (row: JobsOfTopic) =>
        countLink({ ...row, group }, state, view)
      )
    ),
    { title: 'Why jobs wait', of: ({ limit }) => (limit ? limitText(limit, translate) : UNKNOWN) }
  ]
  return html`<h2>${translate('Jobs')}</h2>${table(view, { rows, empty: 'No messages found.' }, columns)}`
}

/** Links the number of jobs in a state to their list. */
export function countLink(
  row: Pick<JobsOfTopic, 'topic' | 'counts'> & { group: string; isPartial?: boolean },
  state: JobState,
  { to }: View
): Html {
  const { group, topic, counts, isPartial = false } = row
  const isCut = !counts.isComplete && (state === 'delayed' || state === 'retrying')
  const text = atLeast(number(counts[state]), isPartial || isCut)
  return html`<a href="${to(jobsPath(group, topic), { state })}">${state === 'dead' && counts.dead > 0 ? html`<strong class="bad">${text}</strong>` : text}</a>`
}
