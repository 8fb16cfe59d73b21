/** The messages of a topic that are not due yet, or that wait for a retry in one group. */
import { html } from 'hono/html'
import { z } from 'zod'
import { compareText } from '../../client/index.ts'
import { type Html, type PageQuery, page, type View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { routeOf } from '../topics/topics.ts'
import {
  actionLink,
  type Column,
  messagePath,
  noWrap,
  number,
  reasonCell,
  table,
  time,
  wrapping
} from '../views/html.ts'
import { preview } from './bodies.ts'

const ROWS = 50
/** Topics with the most delayed messages that the page lists. */
const TOPICS_MAX = 200

const pendingRow = z.object({
  id: z.string().describe("the broker's message id"),
  key: z.string(),
  text: z.string().describe('beginning of the body; empty if it is large'),
  dueMs: z.number().describe('ms since 1970'),
  failures: z.int(),
  reason: z.string().describe('the last failure; empty if unknown')
})
type PendingRow = z.output<typeof pendingRow>

const delayedResponse = z.object({
  topics: z
    .array(z.object({ topic: z.string(), count: z.int() }))
    .describe('without the field `topic`: those with the most delayed messages'),
  isComplete: z.boolean().describe('false if the counts are lower bounds'),
  rows: z.array(pendingRow).describe('earliest due first'),
  laterMs: z.number().nullable().describe('`from` of the next page; null if there is none')
})
type Delayed = z.output<typeof delayedResponse>

export const DELAYED_PAGES = [
  page({
    path: '/delayed',
    summary: 'Messages that are not due yet, or that wait for a retry',
    fields: {
      topic: 'name of the topic; without it, only counts are returned',
      group: "lists this group's retries instead",
      from: 'earliest due time, ms since 1970'
    },
    response: delayedResponse,
    isSearch: true,
    load: loadDelayed,
    show: (delayed, view) => {
      const { translate, query } = view
      const [topic, group] = [query.of('topic').trim(), query.of('group').trim()]
      if (topic === '')
        return { title: translate('Delayed messages'), body: topicTable(delayed, view) }
      return {
        title:
          group === ''
            ? translate('Delayed messages of {0}', topic)
            : translate('Waiting retries of {0} in {1}', group, topic),
        body: messageTable(delayed, topic, group, view)
      }
    }
  })
]

async function loadDelayed(source: ClusterSource, query: PageQuery): Promise<Delayed> {
  const [topic, group] = [query.of('topic').trim(), query.of('group').trim()]
  if (topic === '') return { ...(await countDelayed(source)), rows: [], laterMs: null }
  await routeOf(source, topic)
  const from = Number(query.of('from'))
  const options = { limit: ROWS + 1, dueFromMs: Number.isSafeInteger(from) ? Math.max(0, from) : 0 }
  const { jobs } = source.admin
  const found = await (group === ''
    ? jobs.delayed(topic, options)
    : jobs.retrying(topic, group, options))
  const reader = source.schemas.reader()
  const rows = found
    .slice(0, ROWS)
    .map(({ offsetMessageId, dueAtMs, failures, reason, message }) => ({
      id: offsetMessageId,
      key: message?.keys.join(' ') ?? '',
      text: message === null ? '' : preview(reader.read(message).bytes),
      dueMs: dueAtMs,
      failures,
      reason: reason ?? ''
    }))
  // The next page must advance, even if a whole page is due in the same millisecond.
  const later = found[ROWS]
  const laterMs = later === undefined ? null : Math.max(later.dueAtMs, rows[0]!.dueMs + 1)
  return { topics: [], isComplete: true, rows, laterMs }
}

async function countDelayed(
  source: ClusterSource
): Promise<Pick<Delayed, 'topics' | 'isComplete'>> {
  const responses = await Promise.all((await source.brokers()).map(each => source.open(each)))
  const counts = new Map<string, number>()
  for (const { topic, count } of responses.flatMap(response => response?.delayed ?? []))
    counts.set(topic, (counts.get(topic) ?? 0) + count)
  const topics = Array.from(counts, ([topic, count]) => ({ topic, count }))
  topics.sort((a, b) => b.count - a.count || compareText(a.topic, b.topic))
  const isComplete = topics.length <= TOPICS_MAX && responses.every(each => each?.isComplete)
  return { topics: topics.slice(0, TOPICS_MAX), isComplete }
}

function topicTable({ topics, isComplete }: Delayed, view: View): Html {
  const { translate, to } = view
  return html`<form class="search" role="search"><input name="topic" placeholder="${translate('Topic')}" aria-label="${translate('Topic')}" required> <button>${translate('Search')}</button></form>
${isComplete ? '' : html`<p class="warn">${translate('There may be more: not all could be counted.')}</p>`}
${table(
  view,
  [
    {
      title: 'Topic',
      of: ({ topic }) => html`<a href="${to('/delayed', { topic })}">${noWrap(topic)}</a>`
    },
    { title: 'Delayed messages', of: ({ count }) => number(count), isNumber: true }
  ],
  topics,
  'No messages found.'
)}`
}

function messageTable({ rows, laterMs }: Delayed, topic: string, group: string, view: View): Html {
  const { translate, to } = view
  const actions = ({ id }: PendingRow): Html =>
    group === ''
      ? html`${actionLink(view, 'deliverMessageNow', 'Deliver now', { id })}${actionLink(view, 'cancelMessage', 'Cancel message', { id })}`
      : html`${actionLink(view, 'retryMessage', 'Retry now', { id, group })}${actionLink(view, 'skipMessage', 'Skip message', { id, group })}`
  const ofRetries: Column<PendingRow>[] = [
    { title: 'Failures', of: ({ failures }) => number(failures), isNumber: true },
    { title: 'Reason', of: ({ reason }) => reasonCell(reason) }
  ]
  const columns: Column<PendingRow>[] = [
    {
      title: 'Message',
      of: ({ id, text }) =>
        html`<a class="preview" href="${to(messagePath(id))}">${text.trim() || id}</a>`
    },
    { title: 'Keys', of: ({ key }) => wrapping(key) },
    { title: 'Next delivery', of: ({ dueMs }) => time(dueMs) },
    ...(group === '' ? [] : ofRetries),
    ...(view.mayChange ? [{ title: 'Actions' as const, of: actions }] : [])
  ]
  return html`${table(view, columns, rows, 'No messages found.')}
${laterMs === null ? '' : html`<p class="pager"><a href="${to('/delayed', { topic, group, from: String(laterMs) })}">${translate('Next')}</a></p>`}`
}
