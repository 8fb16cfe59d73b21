/** Counts the messages that a deletion removes, and those of them that groups have not consumed. */
import { type Clock, endOfTick, pushTo } from '../../platform/index.ts'
import {
  isHoldingTopic,
  isSystemGroup,
  isSystemTopic,
  liteTopicOf,
  popRetryTopics,
  RETRY_PREFIX,
  resolverOf,
  topicTypeOf
} from '../../protocol/index.ts'
import type { Lookups } from '../read/lookups.ts'
import type { ReadableQueue, ReadableQueues } from '../read/readableQueues.ts'
import type { Activity } from '../state/activity.ts'
import type { Tables } from '../tables/tables.ts'
import type { Loss } from './losses.ts'

/** Queues that are checked per event loop tick. */
export const QUEUES_PER_TICK = 2_000

export interface CountingHost {
  readonly clock: Clock
  readonly tables: Tables
  readonly readable: ReadableQueues
  readonly lookups: Lookups
  /** See `Store.setActivity`. */
  activity(): Activity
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

/** A queue that applications read. `name` differs from `topic` for a lite topic. */
interface ReadQueue {
  readonly topic: string
  readonly name: string
  readonly queueId: number
  /** null: its messages are read through lite topics. */
  readonly readers: Readers | null
  readonly isLight: boolean
}

/** Returns what a decision deletes of a queue or light message queue; null if nothing. */
export type RangeOf = (name: string, queueId: number) => TrimRange | null

/**
 * Returns the losses of a trim, in all topics or `only` one. Delayed and in-flight messages are
 * relocated before it.
 */
export function lossesOfTrim(
  host: CountingHost,
  range: TrimRange,
  only: string | null = null
): Promise<Loss[]> {
  return lossesOfQueues(host, () => range, only)
}

/** As `lossesOfTrim`, with a range for each queue. */
export async function lossesOfQueues(
  host: CountingHost,
  rangeOf: RangeOf,
  only: string | null = null
): Promise<Loss[]> {
  const losses: Loss[] = []
  const deleted = new Map<string, { messages: number; range: TrimRange }>()
  let checked = 0
  for (const queue of queuesOf(host, only)) {
    if (++checked % QUEUES_PER_TICK === 0) await endOfTick(host.clock)
    const range = rangeOf(queue.name, queue.queueId)
    const messages = range === null ? 0 : await addLosses(host, queue, range, losses)
    if (range === null || messages === 0) continue
    const before = deleted.get(queue.name) ?? { messages: 0, range }
    const [from, to] = [
      Math.min(before.range.from, range.from),
      Math.max(before.range.to, range.to)
    ]
    deleted.set(queue.name, { messages: before.messages + messages, range: { ...range, from, to } })
  }
  const ranges = Array.from(deleted.values(), ({ range }) => range)
  const from = ranges.reduce((min, range) => Math.min(min, range.from), Number.POSITIVE_INFINITY)
  const to = ranges.reduce((max, range) => Math.max(max, range.to), 0)
  for (const backlog of from < to ? host.tables.collect('backlogsIn', from, to).flat() : []) {
    const { topic, group, firstPosition } = backlog
    const ofTopic = deleted.get(topic)
    if (ofTopic === undefined || firstPosition >= ofTopic.range.to) continue
    const messages = Math.min(backlog.messages, ofTopic.messages)
    const cause = firstPosition < ofTopic.range.early ? 'expired' : 'disk'
    if (messages > 0) losses.push({ cause, topic, groups: [group], messages })
  }
  return losses
}

/** Adds the losses of one queue. Resolves to the number of its deleted messages. */
async function addLosses(
  host: CountingHost,
  { topic, name, queueId, readers: all, isLight }: ReadQueue,
  range: TrimRange,
  losses: Loss[]
): Promise<number> {
  const { lookups, readable, tables } = host
  // Messages before the start were counted when they were hidden.
  const { start } = tables.visibility(name)
  // A compacted topic loses only messages that newer ones have replaced.
  if (tables.compacted.has(topic) || start >= range.to) return 0
  const queue = readable.find(name, queueId)
  const count: Count = (first, end) => readable.count(name, queueId, first, end)
  if (queue === undefined || (isLight && lagging(all, 0, queue.maxOffset, count) === null)) return 0
  const to = await lookups.offsetAt(queue, range.to)
  if (to === queue.minOffset) return 0
  // The trim before this one may not have moved the queue's start yet.
  const known = await lookups.offsetAt(queue, Math.max(start, range.from))
  // Units that are not built yet belong to the oldest part of tiered storage.
  const isTiered = tables.tiered.isOn && range.from < tables.trim.position
  const from = known === queue.builtOffset && isTiered && start === 0 ? queue.minOffset : known
  const early = await lookups.offsetAt(queue, Math.max(start, range.early))
  const readers = all && (await pastUnselected(host, queue, all, from, to))
  if (!isLight && to > early)
    losses.push({ cause: 'early', topic, groups: [], messages: count(early, to) })
  const expired = lagging(readers, from, early, count)
  if (expired !== null)
    losses.push({ cause: expired.groups.length > 0 ? 'expired' : 'noGroup', topic, ...expired })
  const forced = lagging(readers, early, to, count)
  if (forced !== null) losses.push({ cause: 'disk', topic, ...forced })
  return count(from, to)
}

/** Advances groups past the messages in [from, to) that their filters reject: those are no loss. */
async function pastUnselected(
  host: CountingHost,
  queue: ReadableQueue,
  readers: Readers,
  from: number,
  to: number
): Promise<Readers> {
  const { firstSelected } = host.activity()
  const { topic, queueId } = queue
  const advanced = await atCursors(host, topic, queue, readers)
  for (const reader of advanced) {
    const [group, next] = [reader[0], Math.max(from, reader[1])]
    const selected = next < to ? await firstSelected({ topic, queueId }, group, next) : next
    if (selected > next) reader[1] = selected
  }
  return advanced
}

/**
 * Advances groups that have cursors to those cursors, because a stuck message keeps their offsets
 * far behind.
 */
export async function atCursors(
  { tables, lookups }: CountingHost,
  topic: string,
  queue: ReadableQueue,
  readers: Readers
): Promise<[group: string, offset: number][]> {
  const moved: [string, number][] = []
  for (const [group, offset] of readers) {
    const [cursor] = tables.collect('cursorOf', topic, group)
    const read = cursor === undefined ? offset : await lookups.offsetAt(queue, cursor)
    moved.push([group, Math.max(offset, read)])
  }
  return moved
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
  for (const pop of host.tables.collect('unacknowledged').flat()) {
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
 * their parent. `subscriptions`: by topic, the groups that read it even without an offset.
 */
export function* queuesOf(
  { tables, readable }: Queues,
  only: string | null,
  subscriptions: ReadonlyMap<string, readonly string[]> = new Map()
): Generator<ReadQueue> {
  const groupsOf = new Map<string, string[]>()
  // A group has no offset in its POP retry topic until it has read that.
  const retryOwners = new Map<string, string>()
  for (const key of tables.offsets.keys()) {
    const at = key.indexOf('@')
    const group = key.slice(at + 1)
    pushTo(groupsOf, key.slice(0, at), group)
    if (only !== null) continue
    for (const name of popRetryTopics(key.slice(0, at), group))
      if (tables.topics.has(name)) retryOwners.set(name, group)
  }
  const isLiteParent = (topic: string): boolean => topicTypeOf(tables.topics.get(topic)) === 'LITE'
  for (const topic of only === null ? readable.topics() : [only]) {
    const resolver = resolverOf(topic)
    const withOffsets = groupsOf.get(topic) ?? []
    // Applications may consume some system topics, such as that of the traces.
    const isInternal =
      isSystemTopic(topic) && (isHoldingTopic(topic) || withOffsets.every(isSystemGroup))
    if (isInternal && resolver === null) continue
    const owner = retryOwners.get(topic) ?? topic.slice(RETRY_PREFIX.length)
    // Another group that reads a retry topic does not end the debt to its owner.
    const isOwned = withOffsets.length === 0 || retryOwners.has(topic) || tables.groups.has(owner)
    const owners = topic.startsWith(RETRY_PREFIX) && isOwned ? [owner] : []
    const groups = [
      ...new Set(withOffsets.concat(owners, subscriptions.get(topic) ?? [], resolver ?? []))
    ]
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
    for (const group of subscriptions.get(parent ?? name) ?? [])
      if (!readers.some(([each]) => each === group)) readers.push([group, -1])
    // Consumers of other light message queues may keep their own offsets.
    if (parent === undefined && readers.length === 0) continue
    yield { topic: parent ?? name, name, queueId: 0, readers, isLight: true }
  }
}
