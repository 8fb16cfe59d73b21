/** Counts the messages that a deletion removes, and those of them that groups have not consumed. */
import { type Clock, endOfTick } from '../../platform/index.ts'
import { isSystemTopic, liteTopicOf, RETRY_PREFIX, topicTypeOf } from '../../protocol/index.ts'
import type { Lookups } from '../read/lookups.ts'
import type { ReadableQueue, ReadableQueues } from '../read/readableQueues.ts'
import type { Tables } from '../tables/tables.ts'
import type { Loss } from './losses.ts'

/** Queues that are checked per event loop tick. */
const QUEUES_PER_TICK = 2_000

export interface CountingHost {
  readonly clock: Clock
  readonly tables: Tables
  readonly readable: ReadableQueues
  readonly lookups: Lookups
}

type Queues = Pick<CountingHost, 'tables' | 'readable'>

/** Log positions of a trim. Messages from `early` on have not expired. */
export interface TrimRange {
  readonly from: number
  readonly early: number
  readonly to: number
}

/** Returns the number of messages between two offsets of one queue. */
type Count = (from: number, to: number) => number

/** Groups with their offsets in one queue. */
type Readers = readonly (readonly [group: string, offset: number])[]

/**
 * Returns the losses of a trim, in all topics or `only` one. Delayed and in-flight messages are
 * relocated before it.
 */
export async function lossesOfTrim(
  host: CountingHost,
  range: TrimRange,
  only: string | null = null
): Promise<Loss[]> {
  const { clock, lookups, readable } = host
  const losses: Loss[] = []
  const deleted = new Map<string, number>()
  const isTiered = range.from < host.tables.trim.position
  let checked = 0
  for (const { topic, name, queueId, readers: all, isLight } of queuesOf(host, only)) {
    if (++checked % QUEUES_PER_TICK === 0) await endOfTick(clock)
    // Messages before the start were counted when they were hidden.
    const { start } = host.tables.visibility(name)
    // A compacted topic loses only messages that newer ones have replaced.
    if (host.tables.compacted.has(topic) || start >= range.to) continue
    const queue = readable.find(name, queueId)
    const count: Count = (first, end) => readable.count(name, queueId, first, end)
    if (queue === undefined || (isLight && lagging(all, 0, queue.maxOffset, count) === null))
      continue
    const to = await lookups.offsetAt(queue, range.to)
    if (to === queue.minOffset) continue
    // The trim before this one may not have moved the queue's start yet.
    const known = await lookups.offsetAt(queue, Math.max(start, range.from))
    // Units that are not built yet belong to the oldest part of tiered storage.
    const from = known === queue.builtOffset && isTiered && start === 0 ? queue.minOffset : known
    const early = await lookups.offsetAt(queue, Math.max(start, range.early))
    deleted.set(name, (deleted.get(name) ?? 0) + count(from, to))
    const readers = all === null ? null : await atCursors(host, name, queue, all)
    if (!isLight && to > early)
      losses.push({ cause: 'early', topic, groups: [], messages: count(early, to) })
    const expired = lagging(readers, from, early, count)
    if (expired !== null)
      losses.push({ cause: expired.groups.length > 0 ? 'expired' : 'noGroup', topic, ...expired })
    const forced = lagging(readers, early, to, count)
    if (forced !== null) losses.push({ cause: 'disk', topic, ...forced })
  }
  for (const backlog of host.tables.collect('backlogsIn', range.from, range.to).flat()) {
    const { topic, group, firstPosition } = backlog
    const messages = Math.min(backlog.messages, deleted.get(topic) ?? 0)
    const cause = firstPosition < range.early ? 'expired' : 'disk'
    if (messages > 0) losses.push({ cause, topic, groups: [group], messages })
  }
  return losses
}

/**
 * Advances groups that have cursors to those cursors, because a stuck message keeps their offsets
 * far behind.
 */
async function atCursors(
  { tables, lookups }: CountingHost,
  topic: string,
  queue: ReadableQueue,
  readers: Readers
): Promise<Readers> {
  const moved: [string, number][] = []
  for (const [group, offset] of readers) {
    const [cursor] = tables.collect('cursorOf', topic, group)
    const read = cursor === undefined ? offset : await lookups.offsetAt(queue, cursor)
    moved.push([group, Math.max(offset, read)])
  }
  return moved
}

/** Names the reader of a group's messages, or of a topic without groups; null to ignore them. */
export type ReaderOf = (topic: string, group: string | null) => string | null

/** Resolves to the position of each reader's oldest unconsumed message. */
export async function firstUnconsumed(
  host: CountingHost,
  readerOf: ReaderOf
): Promise<Map<string, number>> {
  const { clock, lookups, readable, tables } = host
  const positions = new Map<string, number>()
  let checked = 0
  for (const { topic, name, queueId, readers } of queuesOf(host, null)) {
    if (++checked % QUEUES_PER_TICK === 0) await endOfTick(clock)
    const queue = readable.find(name, queueId)
    if (queue === undefined || readers === null || tables.compacted.has(topic)) continue
    const lagging = readers.length === 0 ? [[null, 0] as const] : readers
    for (const [group, offset] of lagging) {
      const left = readable.count(
        name,
        queueId,
        Math.max(0, offset),
        readable.maxOffset(name, queueId)
      )
      const next = Math.max(readable.minOffset(name, queueId), queue.maxOffset - left)
      const reader = next < queue.maxOffset ? readerOf(topic, group) : null
      if (reader === null) continue
      // A unit that is missing belongs to the oldest part of tiered storage.
      const position = (await lookups.unitOf(queue, next))?.physicalOffset ?? 0
      positions.set(reader, Math.min(position, positions.get(reader) ?? position))
    }
  }
  return positions
}

/** Returns the losses if the topic is deleted now. */
export function lossesOfTopic(host: Queues, topic: string): Loss[] {
  const losses: Loss[] = []
  for (const { name, queueId, readers } of queuesOf(host, topic)) {
    const minOffset = host.readable.minOffset(name, queueId)
    const maxOffset = host.readable.maxOffset(name, queueId)
    const left = lagging(readers, minOffset, maxOffset, (from, to) =>
      host.readable.count(name, queueId, from, to)
    )
    if (left !== null) losses.push({ cause: 'command', topic, ...left })
  }
  for (const pop of host.tables.pops.all()) {
    const messages = pop.topic === topic ? pop.remainingOffsets().length : 0
    if (messages > 0) losses.push({ cause: 'command', topic, groups: [pop.group], messages })
  }
  return losses
}

/**
 * Returns how many messages in [from, to) at least one group has not consumed, or all of them if
 * the queue has no group. Returns null if there are none, or if they are counted elsewhere.
 */
function lagging(
  readers: Readers | null,
  from: number,
  to: number,
  count: Count
): Pick<Loss, 'groups' | 'messages'> | null {
  if (readers === null || to <= from) return null
  const behind = readers.filter(([, offset]) => count(offset, to) > 0).sort((a, b) => a[1] - b[1])
  if (behind.length === 0 && readers.length > 0) return null
  const messages = count(Math.max(from, behind[0]?.[1] ?? from), to)
  return { groups: behind.map(([group]) => group), messages }
}

/**
 * Lists the queues that applications read, for one topic or for all. Lite topics are listed under
 * their parent.
 */
function* queuesOf(
  { tables, readable }: Queues,
  only: string | null
): Generator<{
  topic: string
  name: string
  queueId: number
  /** null: its messages are read through lite topics. */
  readers: Readers | null
  isLight: boolean
}> {
  const groupsOf = new Map<string, string[]>()
  for (const key of tables.offsets.keys()) {
    const at = key.indexOf('@')
    const groups = groupsOf.get(key.slice(0, at)) ?? []
    groupsOf.set(key.slice(0, at), groups)
    groups.push(key.slice(at + 1))
  }
  const isLiteParent = (topic: string): boolean => topicTypeOf(tables.topics.get(topic)) === 'LITE'
  for (const topic of only === null ? readable.topics() : [only]) {
    if (isSystemTopic(topic)) continue
    const owners = topic.startsWith(RETRY_PREFIX) ? [topic.slice(RETRY_PREFIX.length)] : []
    const groups = groupsOf.get(topic) ?? owners
    for (const queueId of readable.queueIds(topic)) {
      const readers: Readers | null = isLiteParent(topic)
        ? null
        : groups.map(group => [group, tables.consumerOffset(group, topic, queueId)])
      yield { topic, name: topic, queueId, readers, isLight: false }
    }
  }
  if (only !== null && !isLiteParent(only)) return
  for (const { name, readers: first } of tables.light.all()) {
    const parent = liteTopicOf(name)?.parent
    if (only !== null && parent !== only) continue
    const readers: [string, number][] = []
    for (let reader = first; reader !== null; reader = reader.next)
      readers.push([reader.group, reader.offset])
    // Consumers of other light message queues may keep their own offsets.
    if (parent === undefined && readers.length === 0) continue
    yield { topic: parent ?? name, name, queueId: 0, readers, isLight: true }
  }
}
