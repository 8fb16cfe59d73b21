import { z } from 'zod'
import { nullOn } from '../../admin/index.ts'
import type { ReceivedMessage } from '../../client/index.ts'
import { ResponseCode } from '../../protocol/index.ts'
import type { PageQuery } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { userTopics } from '../topics/topics.ts'
import { messageOrNull } from './message.ts'
import { FILTER_FIELDS, messageRow, rowOf, searchBackwards, TIME_FIELDS } from './search.ts'

/** Topics to choose from. */
const TOPICS_MAX = 1_000

export const MESSAGES_FIELDS = {
  topic: 'name of the topic',
  key: 'a key, or one of the two ids of a message; the other fields then have no effect',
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

/**
 * Returns messages of a topic: those with the field `key`, else the newest ones that the other
 * fields select. A broker's id needs no topic.
 */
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
  const key = query.of('key').trim()
  if (key !== '') {
    const found = await findByKeyOrId(source, topic, key)
    const reader = source.schemas.reader()
    const rows = found?.map(message => rowOf(message, reader))
    return rows === undefined ? null : { rows, olderMs: null }
  }
  const found = topic === '' ? null : await searchBackwards(source, topic, query, rowOf)
  return found === null ? null : { rows: [...found.values], olderMs: found.olderMs }
}

/**
 * Finds messages by a key or one of their ids, the newest first. The broker's id needs no topic.
 * Returns null if there is no such topic.
 */
export async function findByKeyOrId(
  source: ClusterSource,
  topic: string,
  key: string
): Promise<ReceivedMessage[] | null> {
  const found = topic === '' ? [] : await queryByKey(source, topic, key)
  if (found === null || found.length > 0) return found
  const message = await messageOrNull(source, key)
  return message !== null && (topic === '' || message.queue.topic === topic) ? [message] : []
}

async function queryByKey(
  { admin }: ClusterSource,
  topic: string,
  key: string
): Promise<ReceivedMessage[] | null> {
  const both = [admin.messages.byUniqueKey(topic, key), admin.messages.byKey({ topic, key })]
  const lists = await Promise.all(both).catch(nullOn(ResponseCode.TOPIC_NOT_EXIST))
  if (lists === null) return null
  const found = new Map(lists.flat().map(message => [message.offsetMessageId, message]))
  return [...found.values()].sort((a, b) => b.storeTimestamp - a.storeTimestamp)
}
