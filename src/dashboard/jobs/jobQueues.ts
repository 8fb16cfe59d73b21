/** The jobs of all groups by state: a row for each topic that a group consumes. */
import { html } from 'hono/html'
import { z } from 'zod'
import { ClientError } from '../../client/index.ts'
import { countsOf } from '../../client/parts.ts'
import { withUptimeTimeout } from '../../platform/index.ts'
import { type JobSummary, RequestCode } from '../../protocol/index.ts'
import { isDenial } from '../errors.ts'
import { progressOf } from '../groups/groups.ts'
import { countLink, countsRow } from '../groups/jobCounts.ts'
import { outstandingOf } from '../groups/open.ts'
import { pauseField, pauseLinks, pauseMark } from '../groups/pause.ts'
import { JOB_STATES, STATE_NAMES } from '../messages/jobLists.ts'
import {
  matchesSearch,
  PAGINATION_FIELDS,
  type PageQuery,
  page,
  paginate,
  type TablePage,
  tablePageSchema,
  type View
} from '../page.ts'
import { orderOf, type Sorting, sortRows } from '../sorting.ts'
import type { ClusterSource } from '../source.ts'
import {
  type Column,
  groupLink,
  numberColumn,
  pager,
  search,
  table,
  topicLink,
  UNKNOWN
} from '../views/html.ts'

/** Time after which the page appears with the counts that it has, ms. The API waits for all. */
const COUNTS_WAIT_MS = 3_000
/** Timeout of one count, ms. */
const TIMEOUT_MS = 15_000

const queueRow = z.object({
  topic: z.string(),
  group: z.string(),
  members: z.int().nullable().describe('connected members; null if unknown'),
  pause: pauseField,
  counts: countsRow.nullable().describe('as from `mq.counts`; null if no broker has counted'),
  isPartial: z.boolean().describe('whether the counts lack a broker group')
})
type JobQueue = z.output<typeof queueRow>

/** The counts are no keys: each takes a search at the brokers, so only one page has them. */
const SORTING: Sorting<Pick<JobQueue, 'topic' | 'group' | 'members'>> = {
  keys: {
    topic: row => row.topic,
    group: row => row.group,
    members: row => row.members,
    rank: () => 0
  },
  byDefault: 'rank'
}

export const JOB_QUEUE_PAGE = page({
  path: '/job-queues',
  summary: 'Jobs by topic, group and state: groups of workers first, then by lag',
  fields: { ...PAGINATION_FIELDS, sort: 'topic, group or members, after - for descending order' },
  response: tablePageSchema(queueRow),
  isSearch: true,
  load: loadQueues,
  show: (part, view) => ({
    title: view.translate('Jobs'),
    links: html`<a class="button" href="${view.to('/jobs')}">${view.translate('Recurring jobs')}</a>`,
    body: html`${search(view, 'Search by name')}
${part.rows.some(row => row.isPartial) ? html`<p class="warn">${view.translate('There may be more: not all could be counted.')}</p>` : ''}
${table(view, { rows: part.rows, empty: view.query.of('q') === '' ? 'Nothing consumed yet.' : 'Nothing matches.', order: orderOf(SORTING, view.query) }, columnsOf(view))}${pager(view, part, 'sort')}`
  })
})

async function loadQueues(source: ClusterSource, query: PageQuery): Promise<TablePage<JobQueue>> {
  const waitMs = query.isInteractive === true ? COUNTS_WAIT_MS : undefined
  const [groups, openOf, { brokers }] = await Promise.all([
    progressOf(source, { of: () => '' }),
    outstandingOf(source, waitMs),
    source.membership()
  ])
  const workers = groups.filter(({ name }) => openOf(name).isLeased)
  const all = [...new Set([...workers, ...groups])].flatMap(({ name, topics, members, pause }) =>
    topics.toSorted().map(topic => ({ topic, group: name, members, pause }))
  )
  const found = all.filter(({ topic, group }) => matchesSearch(`${topic} ${group}`, query))
  const part = paginate(sortRows(found, SORTING, query), query)
  const rows = (await summariesOf(source, part.rows, waitMs)).map((summaries, i) => ({
    ...part.rows[i]!,
    counts: summaries.length === 0 ? null : countsOf(summaries),
    isPartial: summaries.length < brokers.size
  }))
  return { ...part, rows }
}

/**
 * Returns each row's counts at the broker groups that can count now. `mq.counts` would fail for
 * all if one has no leader, or runs RocketMQ.
 */
async function summariesOf(
  source: ClusterSource,
  rows: readonly Pick<JobQueue, 'topic' | 'group'>[],
  waitMs: number | undefined
): Promise<JobSummary[][]> {
  const { caller } = source.admin
  const { leaderless } = await source.unhealthy()
  const leaders = (await source.locations()).filter(({ broker }) => !leaderless.includes(broker))
  const summaries = rows.map((): JobSummary[] => [])
  const options = { timeoutMs: TIMEOUT_MS }
  let isLate: boolean = false
  const requests = leaders.map(async ({ address }) => {
    for (const [i, { topic, group }] of rows.entries())
      try {
        if (isLate) return
        summaries[i]!.push(
          await caller.query(address, RequestCode.GET_JOB_SUMMARY, { topic, group }, options)
        )
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        if (!isDenial(error)) return
      }
  })
  const counting = Promise.all(requests)
  await (waitMs === undefined ? counting : withUptimeTimeout(source.clock, waitMs, counting))
  isLate = true
  return summaries
}

function columnsOf(view: View): Column<JobQueue>[] {
  const columns: Column<JobQueue>[] = [
    { title: 'Topic', sort: 'topic', of: ({ topic }) => topicLink(view, topic) },
    {
      title: 'Group',
      sort: 'group',
      of: row => html`${groupLink(view, row.group)}${pauseMark(row.pause, view)}`
    },
    numberColumn('Members', ({ members }) => members, 'members'),
    ...JOB_STATES.map(state =>
      numberColumn(STATE_NAMES[state], ({ counts, ...row }: JobQueue) =>
        counts === null ? UNKNOWN : countLink({ ...row, counts }, state, view)
      )
    )
  ]
  if (view.mayChange)
    columns.push({ title: 'Actions', of: ({ group, pause }) => pauseLinks(group, pause, view) })
  return columns
}
