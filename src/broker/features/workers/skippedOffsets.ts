/** The offsets that a group has passed without consuming them, so that none counts as completed. */

import { groupBy } from '../../../platform/index.ts'
import { OffsetsInFlight } from '../../../protocol/index.ts'
import {
  CLUSTER,
  type Command,
  type ConsumerOffset,
  jsonValues,
  NUMBER_VALUES,
  type PopAck,
  type Store,
  type StoreTables,
  ValueMap
} from '../../../store/index.ts'
import type { InFlightMessages } from '../../core/consumeHooks.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { countSkipped } from '../../metadata/groups/index.ts'
import { FILTER_HISTORY } from './filterHistory.ts'
import {
  type Deleted,
  keysOf,
  LEASED,
  leasedGroups,
  recordRedelivery,
  unfinishedOffset
} from './leasedGroups.ts'
import { hasForeignPullers } from './pullers.ts'

/**
 * `beforeStart`: the group began after them. `skipped`: an operator moved its offset past them.
 * `unknown`: the same, but consumers may have processed some without committing.
 */
export type Skip = 'beforeStart' | 'skipped' | 'unknown'

type Range = readonly [queueId: number, from: number, to: number, kind: Skip]

/** By `topic@group`. The ranges of a queue ascend. */
const SKIPPED = new ValueMap('skippedOffsets', jsonValues<readonly Range[]>())
/** Maximum number of a queue's ranges. Beyond it, the oldest two are merged. */
const QUEUE_RANGES_MAX = 8
/** Maximum number of acknowledgements in one command. */
const ACKS_MAX = 2_000

/** A change of a group's offset. `from` is -1 if it had none. */
export interface OffsetMove {
  readonly queueId: number
  readonly from: number
  readonly to: number
  /** The oldest unfinished job before the move, if that is before `from`. */
  readonly oldest?: number
}

/** Returns why the group has passed a message without consuming it, or null. */
export function skipOf(
  tables: StoreTables,
  { topic, group, queueId, offset }: ConsumerOffset
): Skip | null {
  const ranges = SKIPPED.get(tables, `${topic}@${group}`) ?? []
  return (
    ranges.find(([id, from, to]) => id === queueId && offset >= from && offset < to)?.[3] ?? null
  )
}

/**
 * Runs `move`, which sets a group's offsets of one topic on behalf of an operator, and records what
 * that skips or repeats. `move` resolves to a rejection, or to null. With `skipsJobs`, it also ends
 * the unfinished jobs before the new offsets.
 */
export async function withRecordedMove<Rejection>(
  term: LeaderTerm,
  store: Store,
  { topic, group }: { readonly topic: string; readonly group: string },
  offsets: readonly { readonly queueId: number; readonly offset: number }[],
  move: () => Promise<Rejection | null>,
  skipsJobs = true
): Promise<Rejection | null> {
  const { tables } = store
  const moves = offsets.map(({ queueId, offset: to }) => ({
    queueId,
    from: tables.consumerOffset(group, topic, queueId),
    oldest: unfinishedOffset(store, { group, topic, queueId }),
    to
  }))
  // In other modes, messages after the offsets may be done, so any move can repeat some.
  if (!leasedGroups.has(tables, topic, group) || moves.some(({ from, to }) => to < from))
    await recordRedelivery(term, store, group)
  const rejection = await move()
  if (rejection !== null) return rejection
  for (const each of moves) countSkipped(store, 'reset', topic, each)
  await recordSkips(term, store, topic, group, moves)
  const acks = leasedGroups.has(tables, topic, group)
    ? offsets.flatMap(({ queueId, offset }) =>
        movedJobs(store, { group, topic, queueId, offset: skipsJobs ? offset : 0 })
      )
    : []
  for (const command of ackCommands(acks)) await term.execute(command, { group })
  return null
}

type AcksCommand = Extract<Command, { type: 'popAcks' }>

/** Returns the commands that end these deliveries, each of a limited size. */
export function ackCommands(acks: readonly PopAck[]): AcksCommand[] {
  const commands: AcksCommand[] = []
  for (let at = 0; at < acks.length; at += ACKS_MAX)
    commands.push({ type: 'popAcks', acks: acks.slice(at, at + ACKS_MAX) })
  return commands
}

/** Returns the jobs that a move to this offset skips, and the waiting ones that it repeats. */
function movedJobs({ tables, queues }: Store, to: ConsumerOffset): PopAck[] {
  const { group, topic, queueId } = to
  // A job that has outlived its segment is not read again, and survives a move to the start.
  const first = queues.minOffset(topic, queueId)
  const next = Math.max(first, tables.consumerOffset(group, topic, queueId))
  const skipsBefore = to.offset > first ? to.offset : 0
  return [...tables.pops.of(to)].flatMap(checkpoint => {
    const { startOffset, popTime, destination } = checkpoint
    const offsets = checkpoint
      .remainingOffsets()
      .filter(offset => offset < skipsBefore || (offset >= next && destination === 'queue'))
    return offsets.length === 0 ? [] : { group, topic, queueId, startOffset, popTime, offsets }
  })
}

/** Returns the hook by which the offsets of workers show their unfinished jobs. */
export function inFlightMessages(
  broker: Pick<MetadataContext, 'store' | 'consumers'>
): InFlightMessages {
  const { store, consumers } = broker
  return {
    groups: LEASED,
    unfinishedOffset: queue => unfinishedOffset(store, queue),
    async commit(term, offset, commit) {
      if (!leasedGroups.has(store.tables, offset.topic, offset.group)) return await commit()
      // Workers commit no offsets, so this is an operator. While there are members, it may also be
      // one that pulls and began after the unfinished jobs.
      const skipsJobs = !consumers.find(offset.group)?.members.size
      const move = () => commit().then(() => null)
      await withRecordedMove(term, store, offset, [offset], move, skipsJobs)
    },
    locking: (term, group, topic) => leasedGroups.end(term, store.tables, topic, group),
    async subscribed(term, group, topics, isPush) {
      if (!hasForeignPullers(broker, group)) return
      // A pull consumer that assigns its own queues names no topics.
      for (const topic of isPush || topics.length > 0 ? topics : store.tables.topicsOf(group))
        await endLeasing(term, store, { topic, group }, isPush)
    },
    encode: queue => OffsetsInFlight.encode({ ranges: store.tables.pops.ranges(queue) }),
    has: group => store.tables.pops.usage.of(group) > 0,
    orderedGroups: () => store.tables.groupsWithOrders()
  }
}

/**
 * Records that consumers pull a topic that workers have leased. Unfinished jobs then move to the
 * retry topic. If the consumers do not read that, the group is rewound to the oldest of them.
 */
async function endLeasing(
  term: LeaderTerm,
  store: Store,
  { topic, group }: { readonly topic: string; readonly group: string },
  readsRetries: boolean
): Promise<void> {
  const offsets = (readsRetries ? [] : store.queues.queueIds(topic)).flatMap(queueId => {
    const offset = unfinishedOffset(store, { group, topic, queueId })
    const isStored = offset === store.tables.consumerOffset(group, topic, queueId)
    return isStored ? [] : { group, topic, queueId, offset }
  })
  if (offsets.length > 0)
    await withRecordedMove(term, store, { topic, group }, offsets, () =>
      term.execute({ type: 'setOffsets', offsets }, { group }).then(() => null)
    )
  await leasedGroups.end(term, store.tables, topic, group)
}

/** Records the ranges that moves have skipped, and drops those that they have rewound. */
export async function recordSkips(
  term: LeaderTerm,
  { tables, queues }: Store,
  topic: string,
  group: string,
  moves: readonly OffsetMove[]
): Promise<void> {
  const key = `${topic}@${group}`
  const byQueue = groupBy(SKIPPED.get(tables, key) ?? [], ([queueId]) => queueId)
  const kind = leasedGroups.has(tables, topic, group) ? 'skipped' : 'unknown'
  for (const { queueId, from, to, oldest = from } of moves) {
    const first = queues.minOffset(topic, queueId)
    const added: Range = [queueId, Math.max(0, from), to, from < 0 ? 'beforeStart' : kind]
    // Some of these jobs were done, and the others are skipped.
    const leased: Range = [queueId, oldest, from, 'unknown']
    const ranges = [...(from < 0 ? [] : (byQueue.get(queueId) ?? [])), leased, added]
      .map(([id, start, end, why]): Range => [id, start, Math.min(end, to), why])
      .filter(([, start, end]) => end > Math.max(start, first))
    while (ranges.length > QUEUE_RANGES_MAX)
      ranges.splice(0, 2, [queueId, ranges[0]![1], ranges[1]![2], 'unknown'])
    byQueue.set(queueId, ranges)
  }
  const all = [...byQueue.values()].flat()
  if (all.length > 0 || SKIPPED.has(tables, key))
    await term.execute(SKIPPED.put(key, all.length > 0 ? all : null), { group })
  // The present filters apply to what is read again.
  const targets = new Map(
    moves.filter(({ from }) => from >= 0).map(each => [each.queueId, each.to])
  )
  const history = FILTER_HISTORY.get(tables, key)?.map(
    ([filters, from]) =>
      [filters, from.map((at, id) => Math.min(at, targets.get(id) ?? at))] as const
  )
  if (history && targets.size > 0) await term.execute(FILTER_HISTORY.put(key, history), { group })
}

/**
 * By `topic@group`, the store time of the oldest message that a pull has skipped although another
 * member selects it, ms. Only an operator clears it.
 */
export const SKIPPED_BY_FILTER = new ValueMap('skippedByFilter', NUMBER_VALUES)

/** Removes what was recorded about the deliveries of a deleted topic or group. */
export async function removeDeliveryRecords(
  term: LeaderTerm,
  { tables }: Store,
  of: Deleted
): Promise<void> {
  const commands = [SKIPPED, SKIPPED_BY_FILTER, FILTER_HISTORY, LEASED].flatMap(map =>
    keysOf(map.keys(tables), of).map(key => map.put(key, null))
  )
  await Promise.all(commands.map(command => term.execute(command, CLUSTER)))
}
