/**
 * Tracks whether the messages after a group's offsets may have run before. If not, one that no
 * member is running has never begun.
 */

import { handoverName, type RequestOf } from '../../../protocol/index.ts'
import {
  NUMBER_VALUES,
  type PopQueueRef,
  type Store,
  type StoreTables,
  ValueMap
} from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { MetadataContext } from '../context.ts'
import { isOwnClient } from './prefetched.ts'

type Needs = Pick<MetadataContext, 'term' | 'store' | 'consumers'>

/** The end of the log at each group's last crash, reset or incomplete handover. */
const BEGUN_BEFORE = new ValueMap('begunBefore', NUMBER_VALUES)
/** The groups whose queues were last unlocked by our own client, by leader term. */
const cleanlyUnlocked = new WeakMap<object, Set<string>>()

/** Records that the group may receive messages again. Rejects like `LeaderTerm.execute`. */
export async function recordRedelivery(
  term: LeaderTerm,
  store: Store,
  group: string
): Promise<void> {
  const { tables, lookups } = store
  const deleted = [...BEGUN_BEFORE.keys(tables)].filter(name => !tables.groups.has(name))
  const commands = deleted.map(name => BEGUN_BEFORE.put(name, null))
  if (tables.groups.has(group)) commands.push(BEGUN_BEFORE.put(group, lookups.endPosition))
  await Promise.all(commands.map(command => term.execute(command)))
}

/** Returns whether the message at a log position may have run in an earlier delivery. */
export function mayHaveRun(tables: StoreTables, group: string, position: number): boolean {
  return position < (BEGUN_BEFORE.get(tables, group) ?? 0)
}

/**
 * Records an UNLOCK_BATCH_MQ. Our client commits before it, and sets `hasBegun` if messages after
 * its offsets have run. Rejects like `recordRedelivery`.
 */
export async function recordUnlock(
  term: LeaderTerm,
  store: Store,
  group: string,
  request: RequestOf<'UNLOCK_BATCH_MQ'>
): Promise<void> {
  const { groups } = store.tables
  if (request.header.hasBegun === true) await recordRedelivery(term, store, group)
  const known = cleanlyUnlocked.get(term) ?? new Set()
  cleanlyUnlocked.set(term, known)
  if (isOwnClient(request) && groups.has(group)) known.add(group)
  else known.delete(group)
  if (known.size > groups.size) for (const name of known) if (!groups.has(name)) known.delete(name)
}

/** Returns whether a group has no members, because our own clients have left in an orderly way. */
export function hasLeftCleanly({ term, consumers, store }: Needs, queue: PopQueueRef): boolean {
  const { group } = queue
  if (consumers.find(group) !== undefined || cleanlyUnlocked.get(term)?.has(group) !== true)
    return false
  // At time 0, the lock of a crashed member has not expired.
  return [group, handoverName(group)].every(name => store.tables.lockOwner(name, queue, 0) === null)
}
