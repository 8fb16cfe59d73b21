import { z } from 'zod'
import type { PageQuery } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { userTopics } from '../topics/topics.ts'
import { scanByKey } from './keySearch.ts'
import {
  FILTER_FIELDS,
  type Found,
  filterOf,
  firstPage,
  messageRow,
  rowOf,
  type Scan,
  scanBackwards,
  spanOf,
  TIME_FIELDS
} from './search.ts'

/** Topics to choose from. */
const TOPICS_MAX = 1_000

export const MESSAGES_FIELDS = {
  topic: 'name of the topic',
  key: 'a key, or one of the two ids of a message',
  ...TIME_FIELDS,
  ...FILTER_FIELDS
}

export const messagesResponse = z.object({
  isTopicKnown: z.boolean(),
  rows: z.array(messageRow).describe('newest first'),
  olderMs: z
    .number()
    .nullable()
    .describe('messages stored before this time are on the next page; null if there are none'),
  topics: z.array(z.string()).describe('names to choose from; empty if the topic is known')
})
export type Messages = z.output<typeof messagesResponse>

/** Returns the newest messages of a topic that the fields select. A broker's id needs no topic. */
export async function loadMessages(source: ClusterSource, query: PageQuery): Promise<Messages> {
  const topic = query.of('topic').trim()
  const found = await messagesOf(source, topic, query)
  if (found !== null) return { isTopicKnown: true, ...found, topics: [] }
  const topics = (await userTopics(source)).slice(0, TOPICS_MAX)
  return { isTopicKnown: false, rows: [], olderMs: null, topics }
}

/** Returns null if there is no such topic. */
export async function messagesOf(
  source: ClusterSource,
  topic: string,
  query: PageQuery
): Promise<Pick<Messages, 'rows' | 'olderMs'> | null> {
  if (topic === '' && query.of('key').trim() === '') return null
  const reader = source.schemas.reader()
  const parts = scanMessages(source, topic, query, { take: rowOf, reader })
  const found = await firstPage(source, parts, reader)
  return found === null ? null : { rows: [...found.values], olderMs: found.olderMs }
}

/**
 * Yields all messages that the fields select in chunks, newest first, or null if there is no such
 * topic.
 */
export function scanMessages<T>(
  source: ClusterSource,
  topic: string,
  query: PageQuery,
  reading: Pick<Scan<T>, 'take' | 'reader'>
): AsyncGenerator<Found<T> | null> {
  const key = query.of('key').trim()
  const matches = filterOf(query, reading.reader) ?? (() => true)
  const scan = { ...reading, matches, span: spanOf(query) }
  return key === '' ? scanBackwards(source, topic, scan) : scanByKey(source, topic, key, scan)
}
