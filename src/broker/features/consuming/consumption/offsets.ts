/**
 * Interprets a group's stored offset. A pull or an ordered pop moves it when a
 * message is finished. An unordered pop or a lease moves it at the delivery, so the messages of the
 * batches in flight lie before it although they are still open.
 */
import {
  type ConsumerOffset,
  NUMBER_VALUES,
  type PopQueueRef,
  type Store,
  type StoreTables,
  ValueMap
} from '../../../../store/index.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import { leasesFrom } from './record.ts'

/** The end of the log when each group's offsets last stopped showing what has run. */
const BEGUN_BEFORE = new ValueMap('begunBefore', NUMBER_VALUES)

/** Returns whether a group's stored offset is after a message, which may still be open. */
export function isPassed(
  { group, topic, queueId, offset }: ConsumerOffset,
  { store }: { readonly store: Pick<Store, 'tables'> }
): boolean {
  return store.tables.consumerOffset(group, topic, queueId) > offset
}

/** Returns whether a group's stored offset is after a message, and no batch has it in flight. */
export function isFinished(tables: StoreTables, at: ConsumerOffset): boolean {
  if (tables.consumerOffset(at.group, at.topic, at.queueId) <= at.offset) return false
  for (const checkpoint of tables.pops.of(at)) if (checkpoint.has(at.offset)) return false
  return true
}

/** Counts the messages before a group's stored offset that are still open. */
export function openCount(tables: StoreTables, queue: PopQueueRef): number {
  return tables.pops.inFlight(queue)
}

/** Returns the offsets of those messages, up to a limit. */
export function openRanges(
  tables: StoreTables,
  queue: PopQueueRef
): [first: number, end: number][] {
  return tables.pops.ranges(queue)
}

/** Returns the offsets of those messages that workers have returned, so that nobody has them. */
export function returnedOffsets(tables: StoreTables, queue: PopQueueRef): number[] {
  return [...tables.pops.returned(queue).keys()]
}

/** Returns the offset of the oldest open message; infinite if there is none. */
export function oldestOpenOffset(tables: StoreTables, queue: PopQueueRef): number {
  return tables.pops.oldestOffset(queue)
}

/**
 * Returns a group's offset as tools and clients see it; -1 if it has none. That is its oldest
 * unfinished message. The stored offset of workers is where they lease next, which may be later.
 */
export function unfinishedOffset(
  { tables, queues }: Pick<Store, 'tables' | 'queues'>,
  queue: PopQueueRef
): number {
  const { group, topic, queueId } = queue
  const stored = tables.consumerOffset(group, topic, queueId)
  if (tables.pops.inFlight(queue) === 0 || !leasesFrom(tables, topic, group)) return stored
  const oldest = Math.max(tables.pops.oldestOffset(queue), queues.minOffset(topic, queueId))
  return Math.min(stored, oldest)
}

/**
 * Records that messages after the group's offsets may have run: it was rewound, or has changed its
 * way of consuming. Rejects like `LeaderTerm.execute`.
 */
export async function recordRedelivery(
  term: LeaderTerm,
  { tables, lookups }: { tables: StoreTables; lookups: { readonly endPosition: number } },
  group: string
): Promise<void> {
  const deleted = [...BEGUN_BEFORE.keys(tables)].filter(name => !tables.groups.has(name))
  const commands = deleted.map(name => BEGUN_BEFORE.put(name, null))
  if (tables.groups.has(group)) commands.push(BEGUN_BEFORE.put(group, lookups.endPosition))
  await Promise.all(commands.map(command => term.execute(command, { group })))
}

/** Returns whether the message at a log position may have run in an earlier delivery. */
export function mayHaveRun(tables: StoreTables, group: string, position: number): boolean {
  return position < (BEGUN_BEFORE.get(tables, group) ?? 0)
}

/** Returns whether a group has an unacknowledged ordered batch in any queue of a topic. */
export function hasOrderedBatch(
  { tables, queues }: Pick<Store, 'tables' | 'queues'>,
  topic: string,
  group: string
): boolean {
  const isOpen = (queueId: number) =>
    tables.popOrder({ group, topic, queueId })?.messages.some(each => !each.acknowledged)
  return queues.queueIds(topic).some(isOpen)
}
