/** Finds messages by a key or id in all topics. */
import { html } from 'hono/html'
import { z } from 'zod'
import { anyAddress, isRejection } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { type FoundMessage, ResponseCode } from '../../protocol/index.ts'
import { type Html, type PageQuery, page, type View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { messagePath, time, topicLink } from '../views/html.ts'
import { groupStateRow, groupStatesOf } from './groupStates.ts'
import { hasKey, rarestWord, wordsOf } from './keySearch.ts'
import { messageOrNull } from './message.ts'
import { messageRow, rowOf } from './search.ts'
import { groupStateText } from './stateViews.ts'

/** Maximum number of messages per page. Each one costs a search for its copies. */
const ROWS_MAX = 20
/** Groups that are shown with a message. */
const GROUPS_SHOWN = 4
/** Maximum key length, characters. */
const KEY_MAX = 1_000

const findResponse = z.object({
  rows: z.array(messageRow.extend({ groups: z.array(groupStateRow) })).describe('newest first'),
  hasMore: z.boolean().describe('whether the searched topics may have older ones'),
  next: z.string().describe('`after` for the remaining topics; empty if all were searched'),
  failures: z
    .array(z.object({ broker: z.string(), reason: z.string(), isPartial: z.boolean() }))
    .describe('broker groups that were not searched, or only in part'),
  nowMs: z.number()
})
export type Found = z.output<typeof findResponse>

export const FIND_PAGE = page({
  path: '/find',
  summary: 'Messages with a key or id in all topics, with their states',
  fields: {
    q: 'a whole key or deduplication key, or one of the two ids of a message',
    after: 'see `next`'
  },
  response: findResponse,
  isSearch: true,
  load: loadFound,
  show: (found, view) => {
    const key = view.query.of('q').trim()
    const { rows, hasMore, next, failures } = found
    const isSingle = rows.length === 1 && !hasMore && next === '' && failures.length === 0
    return {
      title:
        key === '' ? view.translate('Find by key or id') : view.translate('Messages with {0}', key),
      body: foundBody(key, found, view),
      ...(isSingle ? { redirect: view.to(messagePath(rows[0]!.id)) } : {})
    }
  }
})

async function loadFound(source: ClusterSource, query: PageQuery): Promise<Found> {
  const key = query.of('q').trim().slice(0, KEY_MAX)
  const nowMs = source.clock.wallMs()
  if (key === '') return { rows: [], hasMore: false, next: '', failures: [], nowMs }
  const searchFor = (word: string) => search(source, word, query.of('after'))
  const whole = await searchFor(key)
  // Only a deduplication key keeps its spaces. Any other one is stored as several keys.
  const isSplit = whole.messages.length === 0 && wordsOf(key).length > 1
  const { messages, hasMore, next, failures } = isSplit
    ? (await rarestWord(key, searchFor, found => found.messages.length)).result
    : whole
  const ids = messages.length > 0 ? messages.slice(0, ROWS_MAX).map(({ id }) => id) : [key]
  const reader = source.schemas.reader()
  const rows: Found['rows'] = []
  // Sequentially, because bodies may be large.
  for (const id of ids) {
    const message = await messageOrNull(source, id)
    if (message === null || (isSplit && !hasKey(message, key))) continue
    const { topic, groups, brokerName } = await groupStatesOf(source, message)
    rows.push({ ...rowOf(message, reader), broker: brokerName, topic, groups })
  }
  return { rows, hasMore: hasMore || messages.length > ROWS_MAX, next, failures, nowMs }
}

/** Queries each broker group once, however many topics it has. */
async function search(
  source: ClusterSource,
  key: string,
  after: string
): Promise<Pick<Found, 'hasMore' | 'next' | 'failures'> & { messages: FoundMessage[] }> {
  const failures: Found['failures'] = []
  const { brokers } = await source.clusters()
  const requests = [...brokers.values()].map(async data => {
    try {
      const response = await source.admin.tracking.find(anyAddress(data) ?? '', key, after)
      if (response.problem !== '')
        failures.push({ broker: data.brokerName, reason: response.problem, isPartial: true })
      return [response]
    } catch (error) {
      const reason = isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
        ? 'RocketMQ searches one topic at a time: use the page "Messages"'
        : reasonOf(error).split('\n')[0]!
      // The account may not be allowed to read any topic of this broker group.
      if (!isRejection(error, ResponseCode.NO_PERMISSION) || brokers.size === 1)
        failures.push({ broker: data.brokerName, reason, isPartial: false })
      return []
    }
  })
  const responses = (await Promise.all(requests)).flat()
  // Retries may be at another broker group than their message.
  const found = new Map<string, FoundMessage>()
  for (const message of responses.flatMap(({ messages }) => messages)) {
    const name = `${message.topic} ${message.uniqueKey || message.id}`
    if (message.isOriginal || !found.has(name)) found.set(name, message)
  }
  const unfinished = responses.map(({ next }) => next).filter(next => next !== '')
  return {
    messages: [...found.values()].sort((a, b) => b.storeTimestamp - a.storeTimestamp),
    hasMore: responses.some(({ hasMore }) => hasMore),
    next: unfinished.sort()[0] ?? '',
    failures
  }
}

function foundBody(key: string, found: Found, view: View): Html {
  const { translate, to } = view
  const { rows, hasMore, next, failures, nowMs } = found
  const cards = rows.map(({ id, topic, text, storeMs, groups }) => {
    const more = groups.length - GROUPS_SHOWN
    return html`<li><div class="group">${topicLink(view, topic)}<small>${time(storeMs)}</small></div>
<div class="state"><a class="preview" href="${to(messagePath(id))}">${text.trim() || translate('(empty)')}</a>
${groups.slice(0, GROUPS_SHOWN).map(groupState => html`<p>${groupState.name === '' ? '' : html`<span class="name">${groupState.name}</span> `}${groupStateText(groupState, nowMs, view)}</p>`)}
${more > 0 ? html`<small>${translate('and {0} more', more)}</small>` : ''}
</div><div class="links"><a class="button" href="${to(messagePath(id))}">${translate('Open')}</a></div></li>`
  })
  return html`${failures.map(({ broker, reason, isPartial }) => html`<p class="notice" role="alert">${isPartial ? translate('{0} was searched only in part: {1}', broker, reason) : translate('{0} was not searched: {1}', broker, reason)}</p>`)}
${
  rows.length > 0
    ? html`<ul class="fates">${cards}</ul>`
    : html`<p class="empty">${key === '' ? '' : translate('No messages found.')} ${translate('Enter a complete key or deduplication key that the producer set on the message, or its id.')} <a href="${to('/messages')}">${translate('Search the bodies of a topic')}</a></p>`
}
${hasMore ? html`<p class="pager">${translate('There may be older ones.')} ${[...new Set(rows.map(({ topic }) => topic))].map(topic => html`<a href="${to('/messages', { topic, key })}">${translate('All in {0}', topic)}</a> `)}</p>` : ''}
${next === '' ? '' : html`<p class="pager"><a href="${to('/find', { q: key, after: next })}">${translate('Search the remaining topics')}</a></p>`}`
}
