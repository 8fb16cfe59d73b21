/** The messages of a topic that are not due yet, or that wait for a retry in one group. */
import { html } from 'hono/html'
import { z } from 'zod'
import { compareText } from '../../client/index.ts'
import { type Html, type PageQuery, page, type View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { routeOf } from '../topics/topics.ts'
import { noWrap, numberColumn, table } from '../views/html.ts'
import { jobListFields, jobTable, loadJobList } from './jobLists.ts'

/** Topics with the most delayed messages that the page lists. */
const TOPICS_MAX = 200

const delayedResponse = z.object({
  topics: z
    .array(z.object({ topic: z.string(), count: z.int() }))
    .describe('without the field `topic`: those with the most delayed messages'),
  isComplete: z.boolean().describe('false if the counts are lower bounds'),
  ...jobListFields
})
type Delayed = z.output<typeof delayedResponse>

export const DELAYED_PAGE = page({
  path: '/delayed',
  summary: 'Messages that are not due yet, or that wait for a retry',
  fields: {
    topic: 'name of the topic; without it, only counts are returned',
    group: "lists this group's retries instead",
    from: 'earliest due time, ms since 1970',
    after: '`next` of the previous page'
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
      body: jobTable(
        delayed,
        { group, state: stateOf(group) },
        view.to('/delayed', { topic, group, after: delayed.next }),
        view
      )
    }
  }
})

async function loadDelayed(source: ClusterSource, query: PageQuery): Promise<Delayed> {
  const [topic, group] = [query.of('topic').trim(), query.of('group').trim()]
  if (topic === '') return { ...(await countDelayed(source)), rows: [], next: '' }
  await routeOf(source, topic)
  const from = Number(query.of('from'))
  const dueFromMs = Number.isSafeInteger(from) ? Math.max(0, from) : 0
  const list = await loadJobList(source, { topic, group, state: stateOf(group) }, query, dueFromMs)
  return { topics: [], isComplete: true, ...list }
}

function stateOf(group: string): 'delayed' | 'retrying' {
  return group === '' ? 'delayed' : 'retrying'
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
${table(view, { rows: topics, empty: 'No messages found.' }, [
  {
    title: 'Topic',
    of: ({ topic }) => html`<a href="${to('/delayed', { topic })}">${noWrap(topic)}</a>`
  },
  numberColumn('Delayed messages', ({ count }) => count)
])}`
}
