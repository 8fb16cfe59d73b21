/** Finds all messages of a topic that have a key, although a broker returns only the newest. */
import { nullOn } from '../../admin/index.ts'
import type { ReceivedMessage } from '../../client/index.ts'
import { ResponseCode } from '../../protocol/index.ts'
import type { ClusterSource } from '../source.ts'
import { messageOrNull } from './message.ts'
import { type Found, isIn, type Scan, type Span, scanBackwards } from './search.ts'

/** Messages of one ms from which a broker's response may lack some. Its default limit is 64. */
const TIED_MAX = 32
/** Words of a key that are looked up to find the rarest one. */
const WORDS_MAX = 4

/** Splits a key at spaces, as producers do: `order 17` is stored as the keys `order` and `17`. */
export function wordsOf(key: string): string[] {
  return key.split(' ').filter(word => word !== '')
}

/** Returns whether a message has all words of `key` as keys, or has it as one of its ids. */
export function hasKey(
  { keys, messageId, offsetMessageId }: ReceivedMessage,
  key: string
): boolean {
  const isId = messageId === key || offsetMessageId === key.toUpperCase()
  return isId || wordsOf(key).every(word => keys.includes(word))
}

/** Resolves to the word of a key for which `search` finds the fewest messages, with its result. */
export async function rarestWord<R>(
  key: string,
  search: (word: string) => Promise<R>,
  countOf: (result: R) => number
): Promise<{ word: string; result: R }> {
  let rarest: { word: string; result: R } | undefined
  for (const word of wordsOf(key).slice(-WORDS_MAX)) {
    const result = await search(word)
    if (rarest === undefined || countOf(result) < countOf(rarest.result)) rarest = { word, result }
  }
  return rarest!
}

/**
 * Like `scanBackwards`, for the messages with a key or an id. The broker's id needs no topic.
 * `key` is not blank.
 */
export async function* scanByKey<T>(
  source: ClusterSource,
  topic: string,
  key: string,
  scan: Scan<T>
): AsyncGenerator<Found<T> | null> {
  const { span, take, reader } = scan
  const matches = (message: ReceivedMessage): boolean =>
    hasKey(message, key) && scan.matches(message)
  const valuesOf = async (messages: readonly ReceivedMessage[]): Promise<T[]> => {
    const values: T[] = []
    for (const message of messages) {
      await reader.yieldIfDue()
      if (matches(message)) values.push(take(message, reader))
    }
    return values
  }
  const query = async (word: string, range: Span): Promise<ReceivedMessage[]> => {
    if (topic === '') return []
    const endMs = range.beforeMs === null ? Number.MAX_SAFE_INTEGER : range.beforeMs - 1
    const fields = { topic, key: word, beginMs: range.sinceMs ?? 0, endMs }
    return (await source.admin.messages.byKey(fields)).filter(isIn(range)).reverse()
  }
  const first = await rarestWord(
    key,
    word => query(word, span),
    found => found.length
  ).catch(nullOn(ResponseCode.TOPIC_NOT_EXIST))
  if (first === null) return yield null
  if (first.result.length === 0) {
    const found = (await byId(source, topic, key)).filter(isIn(span))
    return yield { values: await valuesOf(found), olderMs: null }
  }
  for (let found = first.result; found.length > 0; ) {
    const oldestMs = completeAfterMs(found)
    const newer = found.filter(({ storeTimestamp }) => storeTimestamp > oldestMs)
    const tied = found.filter(({ storeTimestamp }) => storeTimestamp === oldestMs)
    const values = await valuesOf(newer)
    if (tied.length < TIED_MAX && newer.length === 0) values.push(...(await valuesOf(tied)))
    else if (newer.length === 0) {
      // The index cannot be read further within one ms, as for a batch, but the queues can.
      const ms = { sinceMs: oldestMs, beforeMs: oldestMs + 1 }
      for await (const part of scanBackwards(source, topic, { ...scan, matches, span: ms }))
        values.push(...(part?.values ?? []))
    }
    const beforeMs = newer.length === 0 ? oldestMs : oldestMs + 1
    found = await query(first.word, { ...span, beforeMs })
    yield { values, olderMs: found.length === 0 ? null : beforeMs }
  }
}

/** Returns the store time after which no broker group has left out a message. Newest come first. */
function completeAfterMs(found: readonly ReceivedMessage[]): number {
  const oldest = new Map(found.map(each => [each.queue.brokerName, each.storeTimestamp]))
  return Math.max(...oldest.values())
}

async function byId(source: ClusterSource, topic: string, id: string): Promise<ReceivedMessage[]> {
  const copies = topic === '' ? [] : await source.admin.messages.byUniqueKey(topic, id)
  if (copies.length > 0) return copies.reverse()
  const message = await messageOrNull(source, id)
  return message !== null && (topic === '' || message.queue.topic === topic) ? [message] : []
}
