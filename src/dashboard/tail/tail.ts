import { html } from 'hono/html'
import { z } from 'zod'
import { type MessageQueue, subscribeQueues } from '../../client/index.ts'
import { queueBoundsOf } from '../messages/edges.ts'
import { filterInputs, messageColumns } from '../messages/messageTable.ts'
import { positionsOf, positionText } from '../messages/positions.ts'
import { FILTER_FIELDS, filterOf, type MessageRow, messageRow, rowOf } from '../messages/search.ts'
import { type Html, type PageQuery, page, type View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { routeOf } from '../topics/topics.ts'
import { table } from '../views/html.ts'

/**
 * Number of recent messages per queue that are read for the first response, and after a jump to the
 * end.
 */
const RECENT = 32
/** Maximum number of messages per response. */
const ROWS_MAX = 64
/** Time spent reading for one response, ms. Messages that arrive faster are skipped. */
const READ_MS = 500

const TAIL_FIELDS = {
  topic: 'name of the topic',
  ...FILTER_FIELDS,
  after: 'field `next` of the last response, for the messages since then'
}

const tailResponse = z.object({
  rows: z.array(messageRow).describe('newest first'),
  skipped: z.int().describe('messages that were left out because too many arrived'),
  next: z.string().describe('position after these messages')
})
export type Tail = z.output<typeof tailResponse>

/**
 * Returns the messages of a topic since the last response. The viewer keeps the position, so open
 * pages use no memory in the console. Rejects with NotFoundError if there is no such topic.
 */
async function loadTail(source: ClusterSource, query: PageQuery): Promise<Tail> {
  const topic = query.of('topic').trim()
  if (topic === '') return { rows: [], skipped: 0, next: '' }
  const queues = subscribeQueues(await routeOf(source, topic))
  const positions = positionsOf(query.of('after'))
  const edges = queueBoundsOf(source, topic)
  const reader = source.schemas.reader()
  const matches = filterOf(query, reader) ?? (() => true)
  const untilMs = source.clock.monotonicMs() + READ_MS
  /** Reads a queue up to its end, or as far as the time allows, and then jumps to the end. */
  const readToEnd = async (queue: MessageQueue) => {
    let offset: number =
      positions(queue) ??
      Math.max(0, (await edges.gaps(queue)).advance(await edges.max(queue), -RECENT))
    const { admin, clock } = source
    const rows: MessageRow[] = []
    for (;;) {
      const { messages, nextOffset, maxOffset } = await admin.messages.pull(queue, offset)
      rows.push(...messages.filter(matches).map(message => rowOf(message, reader)))
      offset = nextOffset
      if (messages.length === 0 || offset >= maxOffset) return { rows, offset, skipped: 0 }
      if (rows.length >= ROWS_MAX || clock.monotonicMs() >= untilMs) {
        const gaps = await edges.gaps(queue)
        const last = Math.max(offset, gaps.advance(maxOffset, -RECENT))
        return { rows, offset: last, skipped: gaps.count(offset, last) }
      }
    }
  }
  const parts = await Promise.all(queues.map(readToEnd))
  const rows = parts.flatMap(part => part.rows).sort((a, b) => b.storeMs - a.storeMs)
  const skipped = parts.reduce((sum, part) => sum + part.skipped, 0)
  return {
    rows: rows.slice(0, ROWS_MAX),
    // The first response only omits older messages.
    skipped: query.of('after') === '' ? 0 : skipped + Math.max(0, rows.length - ROWS_MAX),
    next: positionText(queues.map((queue, i) => [queue, parts[i]!.offset]))
  }
}

export const TAIL_PAGE = page({
  path: '/messages/tail',
  summary: 'Messages of a topic as they arrive',
  fields: TAIL_FIELDS,
  response: tailResponse,
  load: loadTail,
  show: (tail, view) => ({ title: view.translate('Live messages'), body: tailBody(tail, view) })
})

/**
 * The script `tail.js` loads the page with the address of `data-next` and adds its rows. Without
 * scripts, the page shows the latest messages.
 */
function tailBody({ rows, skipped, next }: Tail, view: View): Html {
  const { translate, to, query } = view
  const topic = query.of('topic')
  const fields: Record<string, string> = { topic, after: next }
  for (const name of Object.keys(FILTER_FIELDS))
    if (query.of(name) !== '') fields[name] = query.of(name)
  return html`<form class="search many" role="search">
<input name="topic" value="${topic}" placeholder="${translate('Topic')}" aria-label="${translate('Topic')}" required>
${filterInputs(view)}
<button>${translate('Follow')}</button>
<label><input type="checkbox" id="pause"> ${translate('Pause')}</label>
</form>
${
  topic === ''
    ? ''
    : html`<div id="tail" role="log" data-next="${to('/messages/tail', fields)}">
${skipped === 0 ? '' : html`<p class="warn">${translate('{0} messages were skipped, because too many arrived.', skipped)}</p>`}
${table(view, { rows, empty: 'No new messages yet.' }, messageColumns(view))}</div>
<script type="module" src="${to('/tail.js')}"></script>`
}`
}
