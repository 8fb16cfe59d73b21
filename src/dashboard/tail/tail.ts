import { z } from 'zod'
import { type MessageQueue, type ReceivedMessage, subscribeQueues } from '../../client/index.ts'
import { type QueueBounds, queueBoundsOf } from '../messages/edges.ts'
import { positionsOf, positionText } from '../messages/positions.ts'
import { FILTER_FIELDS, filterOf, type MessageRow, messageRow, rowOf } from '../messages/search.ts'
import type { PageQuery } from '../page.ts'
import type { BodyReader } from '../schemas/bodyReader.ts'
import type { ClusterSource } from '../source.ts'
import { routeOf } from '../topics/topics.ts'

/**
 * Number of recent messages per queue that are read for the first response, and after a jump to the
 * end.
 */
const RECENT = 32
/** Maximum number of messages per response. */
const ROWS_MAX = 64
/** Time spent reading for one response, ms. Messages that arrive faster are skipped. */
const READ_MS = 500

export const TAIL_FIELDS = {
  topic: 'name of the topic',
  ...FILTER_FIELDS,
  after: 'field `next` of the last response, for the messages since then'
}

export const tailResponse = z.object({
  rows: z.array(messageRow).describe('newest first'),
  skipped: z.int().describe('messages that were left out because too many arrived'),
  next: z.string().describe('position after these messages')
})
export type Tail = z.output<typeof tailResponse>

/**
 * Returns the messages of a topic since the last response. The viewer keeps the position, so open
 * pages use no memory in the console. Rejects with NotFoundError if there is no such topic.
 */
export async function loadTail(source: ClusterSource, query: PageQuery): Promise<Tail> {
  const topic = query.of('topic').trim()
  if (topic === '') return { rows: [], skipped: 0, next: '' }
  const queues = subscribeQueues(await routeOf(source, topic))
  const positions = positionsOf(query.of('after'))
  const edges = queueBoundsOf(source, topic)
  const reader = source.schemas.reader()
  const matches = filterOf(query, reader) ?? (() => true)
  const untilMs = source.clock.monotonicMs() + READ_MS
  const parts = await Promise.all(
    queues.map(async queue => {
      const start =
        positions(queue) ??
        Math.max(0, (await edges.gaps(queue)).advance(await edges.max(queue), -RECENT))
      return readToEnd(source, queue, start, { edges, reader, matches, untilMs })
    })
  )
  const rows = parts.flatMap(part => part.rows).sort((a, b) => b.storeMs - a.storeMs)
  const skipped = parts.reduce((sum, part) => sum + part.skipped, 0)
  return {
    rows: rows.slice(0, ROWS_MAX),
    // The first response only omits older messages.
    skipped: query.of('after') === '' ? 0 : skipped + Math.max(0, rows.length - ROWS_MAX),
    next: positionText(queues.map((queue, i) => [queue, parts[i]!.offset]))
  }
}

interface Reading {
  readonly edges: QueueBounds
  readonly reader: BodyReader
  readonly matches: (message: ReceivedMessage) => boolean
  readonly untilMs: number
}

/** Reads a queue up to its end, or as far as the time allows, and then jumps to the end. */
async function readToEnd(
  { admin, clock }: ClusterSource,
  queue: MessageQueue,
  start: number,
  { edges, reader, matches, untilMs }: Reading
): Promise<{ rows: MessageRow[]; offset: number; skipped: number }> {
  const rows: MessageRow[] = []
  let offset = start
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
