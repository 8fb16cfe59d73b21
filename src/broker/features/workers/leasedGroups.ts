import { poppedTopicOf, retryTopic } from '../../../protocol/index.ts'
import {
  jsonValues,
  NUMBER_VALUES,
  type PopQueueRef,
  type Store,
  type StoreTables,
  ValueMap
} from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'

/** The filter of the worker that joined last. It applies to states while none is connected. */
export type LeaseFilter = readonly [expressionType: string, expression: string]

/** By `topic@group`. */
export const LEASED = new ValueMap('leasedGroups', jsonValues<LeaseFilter>())
/** The end of the log when each group's offsets last stopped showing what has run. */
const BEGUN_BEFORE = new ValueMap('begunBefore', NUMBER_VALUES)

/**
 * The groups whose workers lease every message of a topic (`mq.consume`), so that the log knows
 * which ones wait, run or are done. A consumer that receives in any other way ends that. Writes
 * reject like `LeaderTerm.execute`.
 */
export const leasedGroups = {
  has: (tables: StoreTables, topic: string, group: string): boolean =>
    LEASED.has(tables, `${topic}@${group}`),

  /** Like `has`, but `topic` may also be one of the group's retry topics. */
  reads: (tables: StoreTables, topic: string, group: string): boolean =>
    topic === retryTopic(group)
      ? tables.topicsOf(group).some(each => leasedGroups.has(tables, each, group))
      : leasedGroups.has(tables, poppedTopicOf(topic, group), group),

  filterOf: (tables: StoreTables, topic: string, group: string): LeaseFilter | undefined =>
    LEASED.get(tables, `${topic}@${group}`),

  async put(
    term: LeaderTerm,
    pop: Record<'account' | 'topic' | 'group', string>,
    filter: LeaseFilter
  ): Promise<void> {
    await term.execute(LEASED.put(`${pop.topic}@${pop.group}`, filter), pop)
  },

  async end(term: LeaderTerm, tables: StoreTables, topic: string, group: string): Promise<void> {
    const key = `${topic}@${group}`
    if (LEASED.has(tables, key)) await term.execute(LEASED.put(key, null), { group })
  }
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
  if (tables.pops.inFlight(queue) === 0 || !leasedGroups.reads(tables, topic, group)) return stored
  const oldest = Math.max(tables.pops.oldestOffset(queue), queues.minOffset(topic, queueId))
  return Math.min(stored, oldest)
}

export interface Deleted {
  readonly topic?: string
  readonly group?: string
}

/** Returns those of the `topic@group` keys that name a deleted topic or group. */
export function keysOf(keys: Iterable<string>, of: Deleted): string[] {
  return [...keys].filter(key => {
    const [topic, group] = key.split('@')
    return of.topic === topic || of.group === group
  })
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
