import { z } from 'zod'
import { routeOrNull } from '../../admin/index.ts'
import {
  compareText,
  type MessageQueue,
  type ReceivedMessage,
  subscribeQueues
} from '../../client/index.ts'
import { DEAD_LETTER_REASON, tryParseJson } from '../../protocol/index.ts'
import { type PageQuery, timeOf } from '../page.ts'
import type { BodyReader } from '../schemas/bodyReader.ts'
import type { ClusterSource } from '../source.ts'
import { preview } from './bodies.ts'
import { type QueueBounds, queueBoundsOf } from './edges.ts'

/** Messages read from each queue at a time. */
const WINDOW = 32
/**
 * Maximum window size. The window grows if all its messages were stored in the same millisecond,
 * because earlier ones may have that timestamp too.
 */
const WINDOW_MAX = 8_192
/** Messages that are read for one step back in time. */
const STEP = 64

/** Limits of one page. After the time limit, the viewer decides whether to continue. */
const PAGE = { count: 64, ms: 2_000 }

export const messageRow = z.object({
  id: z.string().describe("the broker's message id"),
  uniqueId: z.string().describe('id that the producer received'),
  topic: z.string().describe('topic that it was sent to'),
  key: z.string(),
  tag: z.string(),
  broker: z.string(),
  queueId: z.int(),
  offset: z.int(),
  bornMs: z.number(),
  storeMs: z.number(),
  bytes: z.int(),
  text: z.string().describe('beginning of the body as text'),
  reason: z.string().describe('of a dead letter: the last failure; empty if unknown')
})
export type MessageRow = z.output<typeof messageRow>

/** `reader` belongs to the request. */
export function rowOf(message: ReceivedMessage, reader: BodyReader): MessageRow {
  return {
    id: message.offsetMessageId,
    uniqueId: message.messageId,
    topic: message.topic,
    key: message.keys.join(' '),
    tag: message.tag ?? '',
    broker: message.queue.brokerName,
    queueId: message.queue.queueId,
    offset: message.queueOffset,
    bornMs: message.bornTimestamp,
    storeMs: message.storeTimestamp,
    bytes: message.body.length,
    text: preview(reader.read(message).bytes),
    reason: message.properties.get(DEAD_LETTER_REASON) ?? ''
  }
}

/** Fields of a request that select messages by their content. */
export const FILTER_FIELDS = {
  tag: 'tag of the messages',
  property: 'property of the messages, as name or name=value',
  text: 'text in the body, in upper or lower case',
  json: 'value in a JSON body, as path or path=value, such as items.0.sku=A-4711'
}

/**
 * Returns a predicate that selects messages, or null to select all. `reader` belongs to the
 * request.
 */
export function filterOf(
  { of }: PageQuery,
  reader: BodyReader
): ((message: ReceivedMessage) => boolean) | null {
  const [tag, property, text] = [of('tag').trim(), of('property').trim(), of('text').toLowerCase()]
  const json = of('json').trim()
  const reason = of('reason')
  if ([tag, property, text, json, reason].every(each => each === '')) return null
  const [name, value] = pairOf(property)
  const [path, expected] = pairOf(json)
  return message => {
    const { properties } = message
    if (reason !== '' && reasonPattern(properties.get(DEAD_LETTER_REASON) ?? '') !== reason)
      return false
    if (tag !== '' && message.tag !== tag) return false
    if (name !== '' && !(value === null ? properties.has(name) : properties.get(name) === value))
      return false
    if (text === '' && path === '') return true
    const { bytes, isLate } = reader.read(message)
    // Include an undecoded message rather than risk hiding a match.
    if (isLate) return true
    const body = bytes.toString('utf8')
    return body.toLowerCase().includes(text) && (path === '' || hasValue(body, path, expected))
  }
}

/** Length after which reasons are not compared, characters. */
const PATTERN_LENGTH_MAX = 200

/**
 * Returns what the reasons of similar failures have in common: ids, amounts and times differ, so
 * each word with a digit becomes `#`. A missing reason is `-`.
 */
export function reasonPattern(reason: string): string {
  const pattern = reason.replace(/[\w-]+/g, word => (/\d/.test(word) ? '#' : word))
  return pattern.replace(/\s+/g, ' ').slice(0, PATTERN_LENGTH_MAX).trim() || '-'
}

/** Splits `name=value`; the value is null if there is only a name. */
function pairOf(text: string): [name: string, value: string | null] {
  const at = text.indexOf('=')
  return at === -1 ? [text, null] : [text.slice(0, at), text.slice(at + 1)]
}

/**
 * Whether a JSON body has a text, number or boolean at a path such as `items.0.sku`; null stands
 * for any value.
 */
function hasValue(body: string, path: string, expected: string | null): boolean {
  let value = tryParseJson(body)
  for (const name of path.split('.')) {
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, name)) return false
    value = (value as Readonly<Record<string, unknown>>)[name]
  }
  if (expected === null) return true
  // Large numbers lose digits equally in the body and in the query.
  if (typeof value === 'number') return value === Number(expected)
  // Objects are not compared: a hostile one could exhaust the stack.
  return typeof value !== 'object' && String(value) === expected
}

/** Fields of a request that select messages by their store time. */
export const TIME_FIELDS = {
  since: 'earliest store time: ms since 1970, or such as 2026-12-31T08:00',
  until: 'store time that messages are older than, likewise',
  before: 'the same in ms since 1970, for the next page'
}

export interface Found<T> {
  /** Newest first. */
  readonly values: readonly T[]
  /** Messages stored before this time were not searched; null if there are none. */
  readonly olderMs: number | null
}

/** Returns one page of the chunks of a scan, or null if there is no such topic. */
export async function firstPage<T>(
  { clock }: ClusterSource,
  parts: AsyncIterable<Found<T> | null>,
  reader: BodyReader
): Promise<Found<T> | null> {
  const untilMs = clock.monotonicMs() + PAGE.ms
  const values: T[] = []
  let olderMs: number | null = null
  for await (const part of parts) {
    if (part === null) return null
    values.push(...part.values)
    olderMs = part.olderMs
    const isLate = reader.isExhausted || clock.monotonicMs() >= untilMs
    if (values.length >= PAGE.count || isLate) break
  }
  return { values, olderMs }
}

/** Returns what is kept of a message. */
export type TakeValue<T> = (message: ReceivedMessage, reader: BodyReader) => T

/** A range of store times, ms since 1970. Null means no limit. */
export interface Span {
  readonly sinceMs: number | null
  readonly beforeMs: number | null
}

/** Returns the range that the `TIME_FIELDS` of a request select. */
export function spanOf({ of }: PageQuery): Span {
  const ends = [timeOf(of('before')), timeOf(of('until'))].filter(ms => ms !== null)
  return { sinceMs: timeOf(of('since')), beforeMs: ends.length === 0 ? null : Math.min(...ends) }
}

/** Returns a test of whether a message was stored in a range. */
export function isIn({ sinceMs, beforeMs }: Span): (message: ReceivedMessage) => boolean {
  return ({ storeTimestamp: ms }) => ms >= (sinceMs ?? 0) && (beforeMs === null || ms < beforeMs)
}

/** A search in a topic. */
export interface Scan<T> {
  readonly span: Span
  readonly matches: (message: ReceivedMessage) => boolean
  /** Reduces a message to the value to keep, so that bodies do not fill the memory. */
  readonly take: TakeValue<T>
  readonly reader: BodyReader
}

/**
 * Searches a topic backwards in time. Yields the messages in chunks as they are found, or null if
 * there is no such topic.
 */
export async function* scanBackwards<T>(
  source: ClusterSource,
  topic: string,
  { span, matches, take, reader }: Scan<T>
): AsyncGenerator<Found<T> | null> {
  const inspect: Take<T> = async message => {
    await reader.yieldIfDue()
    return matches(message) ? { value: take(message, reader) } : null
  }
  let { beforeMs } = span
  const queues = await queuesOf(source, topic)
  if (queues === null) yield null
  else
    do {
      const { found, olderMs }: Step<T> = await newest(
        source,
        queues,
        { ...span, beforeMs },
        inspect
      )
      yield { values: found.flatMap(({ kept }) => (kept === null ? [] : [kept.value])), olderMs }
      beforeMs = olderMs
    } while (beforeMs !== null)
}

/** Returns the queues with a topic's messages; null if there is no such topic. */
export async function queuesOf(
  source: ClusterSource,
  topic: string
): Promise<MessageQueue[] | null> {
  const route = await routeOrNull(source, topic)
  return route && subscribeQueues(route)
}

/** A message that was read. */
interface Read<T> {
  readonly id: string
  readonly storeMs: number
  readonly kept: { readonly value: T } | null
}

interface Step<T> {
  readonly found: readonly Read<T>[]
  /** Messages stored before this time are left; null if there are none. */
  readonly olderMs: number | null
}

type Take<T> = (message: ReceivedMessage) => Promise<Read<T>['kept']>

/**
 * Returns the newest messages of a time range, including all that were stored in the same ms as the
 * last one.
 */
async function newest<T>(
  source: ClusterSource,
  queues: readonly MessageQueue[],
  span: Span,
  take: Take<T>
): Promise<Step<T>> {
  const edges = queueBoundsOf(source, queues[0]?.topic ?? '')
  const parts = await Promise.all(queues.map(queue => lastOf(source, queue, edges, span, take)))
  // Older messages of a queue were not read, so do not show others that are as old.
  const knownFromMs = Math.max(0, ...parts.map(({ knownFromMs }) => knownFromMs))
  const known = parts
    .flatMap(({ messages }) => messages)
    .filter(({ storeMs }) => storeMs >= knownFromMs)
    .sort((a, b) => b.storeMs - a.storeMs || compareText(b.id, a.id))
  let end = Math.min(known.length, STEP)
  const lastMs = known[end - 1]?.storeMs
  while (end < known.length && known[end]!.storeMs === lastMs) end += 1
  const hasOlder = known.length > end || knownFromMs > 0
  return { found: known.slice(0, end), olderMs: hasOlder ? (lastMs ?? null) : null }
}

/**
 * Returns the last messages of a queue in a time range. They are complete from `knownFromMs` on; 0
 * means for the whole range.
 */
async function lastOf<T>(
  source: ClusterSource,
  queue: MessageQueue,
  edges: QueueBounds,
  { sinceMs, beforeMs }: Span,
  take: Take<T>
): Promise<{ messages: readonly Read<T>[]; knownFromMs: number }> {
  const [min, end, gaps] = await Promise.all([
    sinceMs === null ? edges.min(queue) : edges.atTime(queue, sinceMs),
    beforeMs === null ? edges.max(queue) : edges.atTime(queue, beforeMs),
    edges.gaps(queue)
  ])
  for (let window = WINDOW; ; window *= 4) {
    const from = Math.max(min, gaps.advance(end, -window))
    const messages = await between(source, queue, from, end, take)
    if (from === min) return { messages, knownFromMs: 0 }
    const first = messages[0]?.storeMs ?? 0
    if (messages.at(-1)?.storeMs !== first) return { messages, knownFromMs: first + 1 }
    if (window >= WINDOW_MAX) return { messages, knownFromMs: first }
  }
}

/** Reads the messages of a queue from one offset to another, which is not included. */
async function between<T>(
  { admin }: ClusterSource,
  queue: MessageQueue,
  from: number,
  end: number,
  take: Take<T>
): Promise<Read<T>[]> {
  const read: Read<T>[] = []
  for (let at = from; at < end; ) {
    const { messages, nextOffset } = await admin.messages.pull(queue, at, { maxMessages: end - at })
    for (const message of messages) {
      const { offsetMessageId: id, storeTimestamp: storeMs, queueOffset } = message
      if (queueOffset < end) read.push({ id, storeMs, kept: await take(message) })
    }
    if (nextOffset <= at) break
    at = nextOffset
  }
  return read
}
