/** Counts the messages that a deletion removes, and those of them that groups have not consumed. */
import { type Clock, endOfTick, pushTo } from '../../platform/index.ts'
import {
  isSystemTopic,
  liteTopicOf,
  popRetryTopics,
  RETRY_PREFIX,
  resolverOf,
  topicTypeOf
} from '../../protocol/index.ts'
import { offsetsKey } from '../metadata/offsets.ts'
import type { Lookups } from '../read/lookups.ts'
import type { ReadableQueue, ReadableQueues } from '../read/readableQueues.ts'
import type { Activity } from '../state/activity.ts'
import type { Tables } from '../tables/tables.ts'
import { attributesOf, keepsUnfinished, type PolicySettings, protectionOf } from './diskPolicy.ts'
import type { Loss } from './losses.ts'

/** Queues that are checked per event loop tick. */
const QUEUES_PER_TICK = 2_000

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
  const { firstSelected } = host.activity()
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
    // A group does not lose the messages that its filter rejects.
    for (const reader of readers ?? []) {
      const [group, next] = [reader[0], Math.max(from, reader[1])]
      const selected = next < to ? await firstSelected({ topic: name, queueId }, group, next) : next
      if (selected > next) reader[1] = selected
    }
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
): Promise<[group: string, offset: number][]> {
  const moved: [string, number][] = []
  for (const [group, offset] of readers) {
    const [cursor] = tables.collect('cursorOf', topic, group)
    const read = cursor === undefined ? offset : await lookups.offsetAt(queue, cursor)
    moved.push([group, Math.max(offset, read)])
  }
  return moved
}

/** A group's backlog in a topic. */
export interface Owed {
  readonly topic: string
  readonly group: string
  /** Log position of its oldest message. */
  readonly position: number
  /** Whether sends are rejected rather than its messages deleted. */
  readonly isProtected: boolean
}

/** Selects backlogs by their oldest message. */
export interface OwedQuery {
  /** Log position before which messages are ignored. */
  readonly from: number
  /** Log position from which no backlog is of interest. */
  readonly before: number
  /** See `Activity.isActive`. */
  readonly byWallClock: boolean
}

/** Resolves to the backlogs of protected and of active groups, oldest first. Visits all queues. */
export async function owedBacklogs(
  host: CountingHost,
  settings: PolicySettings,
  { from, before, byWallClock }: OwedQuery
): Promise<Owed[]> {
  if (from >= before) return []
  const { clock, lookups, readable, tables } = host
  const activity = host.activity()
  const found = new Map<string, Owed>()
  const isKept = (topic: string, group: string): boolean => {
    const protection = protectionOf(tables, settings, topic, group)
    if (protection !== null) return protection === 'protected'
    return activity.isActive(topic, group, byWallClock)
  }
  const isOldest = (position: number, topic: string, group: string): boolean =>
    position < (found.get(offsetsKey(topic, group))?.position ?? before)
  const add = (position: number, topic: string, group: string, isInLog: boolean): void => {
    if (!isOldest(position, topic, group)) return
    const isProtected = isInLog && protectionOf(tables, settings, topic, group) === 'protected'
    found.set(offsetsKey(topic, group), { topic, group, position, isProtected })
  }
  const positionOf = async (queue: ReadableQueue, offset: number): Promise<number> =>
    (await lookups.unitOf(queue, offset))?.physicalOffset ?? Number.POSITIVE_INFINITY
  let checked = 0
  for (const { topic, name, queueId, readers, isLight } of queuesOf(host, null, awaited(host))) {
    if (++checked % QUEUES_PER_TICK === 0) await endOfTick(clock)
    const queue = readable.find(name, queueId)
    // Last values and unresolved dead letters are relocated instead.
    if (queue === undefined || readers === null || tables.compacted.has(topic)) continue
    const resolver = resolverOf(topic)
    const behind = readers.filter(
      ([group, offset]) => offset < queue.maxOffset && group !== resolver && isKept(topic, group)
    )
    if (behind.length === 0) continue
    const start = await lookups.offsetAt(queue, Math.max(from, tables.visibility(name).start))
    for (const [group, offset] of await atCursors(host, name, queue, behind)) {
      // A subscription alone protects nothing, because the next leader may not know it.
      const isInLog =
        isLight || topic.startsWith(RETRY_PREFIX) || tables.offsets.has(offsetsKey(topic, group))
      if (isUnindexed(host, queue, offset, from)) add(from, topic, group, isInLog)
      const next = Math.max(start, offset)
      if (!isOldest(await positionOf(queue, next), topic, group)) continue
      const selected = await activity.firstSelected({ topic: name, queueId }, group, next)
      add(await positionOf(queue, selected), topic, group, isInLog)
    }
  }
  for (const backlog of tables.collect('backlogsIn', from, Number.MAX_SAFE_INTEGER).flat()) {
    const { topic, group, messages, firstPosition } = backlog
    if (messages > 0 && isKept(topic, group))
      add(Math.max(firstPosition, tables.visibility(topic).start), topic, group, true)
  }
  return [...found.values()].sort((a, b) => a.position - b.position)
}

/** Returns by topic the groups that expect its messages even without an offset. */
function awaited({ tables, activity }: CountingHost): Map<string, string[]> {
  const groups = activity().subscriptions()
  for (const group of tables.groups.keys()) {
    const { 'lite.bind.topic': parent, 'lite.sub.wildcard': wildcard } = attributesOf(tables, group)
    if (parent && wildcard !== undefined) pushTo(groups, parent, group)
  }
  return groups
}

/** Resolves to the first local position that the settings pin; infinite if there is none. */
export async function pinnedByPolicy(
  host: CountingHost,
  settings: PolicySettings
): Promise<number> {
  const { tiered, trim } = host.tables
  if (tiered.isOn || !keepsUnfinished(settings)) return Number.POSITIVE_INFINITY
  return await firstUnresolved(host, trim.position)
}

/**
 * Resolves to the first position from `from` on that may have an unresolved dead letter or
 * abandoned transaction; infinite if there is none.
 */
export async function firstUnresolved(host: CountingHost, from: number): Promise<number> {
  const { readable, lookups } = host
  let first = Number.POSITIVE_INFINITY
  for (const topic of readable.topics()) {
    const group = resolverOf(topic)
    if (group === null) continue
    for (const queueId of readable.queueIds(topic)) {
      const start = await lookups.offsetByPosition(topic, queueId, from)
      const next = readable.nextOffset({ group, topic, queueId })
      if (isUnindexed(host, readable.find(topic, queueId), next, from)) return from
      const offset = Math.max(start, next)
      const [unit] = await lookups.units(topic, queueId, offset, 1)
      first = Math.min(first, unit?.physicalOffset ?? first)
    }
  }
  return first
}

/** Returns whether a message may be anywhere in the bucket, because its unit is not built yet. */
function isUnindexed(
  { tables }: Queues,
  queue: ReadableQueue | undefined,
  offset: number,
  from: number
): boolean {
  if (queue?.builtOffset === undefined || from >= tables.trim.position) return false
  return Math.max(offset, queue.minOffset) < queue.builtOffset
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
 * their parent. `subscriptions`: see `awaited`.
 */
function* queuesOf(
  { tables, readable }: Queues,
  only: string | null,
  subscriptions: ReadonlyMap<string, readonly string[]> = new Map()
): Generator<{
  topic: string
  name: string
  queueId: number
  /** null: its messages are read through lite topics. */
  readers: Readers | null
  isLight: boolean
}> {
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
    if (isSystemTopic(topic)) continue
    const owners = topic.startsWith(RETRY_PREFIX)
      ? [retryOwners.get(topic) ?? topic.slice(RETRY_PREFIX.length)]
      : []
    const groups = [
      ...new Set((groupsOf.get(topic) ?? owners).concat(subscriptions.get(topic) ?? []))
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
