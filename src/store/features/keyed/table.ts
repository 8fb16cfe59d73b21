import { isOrderedByKey, retryTopic } from '../../../protocol/index.ts'
import type { LocksView } from '../../locks/table.ts'
import type { GroupsView } from '../../metadata/groups.ts'
import { type OffsetTables, offsetOf, putOffset } from '../../metadata/offsets.ts'
import type { TopicsView } from '../../metadata/topics.ts'
import { type Backlog, command, type EntryInfo, type Table } from '../../state/table.ts'
import type { ValueTables } from '../../values/table.ts'
import { orderUnblockAtMs, type PopOrderTable } from '../pop/popOrders.ts'
import { type Change, decodeChange, encodeChange } from './changeCodec.ts'
import {
  firstUnackedPosition,
  KEYED_RECORD,
  type KeyedProgress,
  KeyedTable,
  type KeyedView,
  RETRY_QUEUE_ID
} from './keyed.ts'
import { canonicalRecord } from './keyRecords.ts'
import { STRANDED } from './stranded.ts'

export interface Own {
  readonly keyed: KeyedTable
}

export interface View {
  /** Progress in topics that are ordered by key. */
  readonly keyed: KeyedView
  /**
   * Returns the groups that have an ordered batch in any queue, or a key with unacknowledged
   * messages.
   */
  groupsWithOrders(): ReadonlySet<string>
}

export interface Needs extends Own, OffsetTables, TopicsView, GroupsView, LocksView, ValueTables {
  readonly orders: PopOrderTable
}

function ordersTopic({ topics }: Needs, topic: string): boolean {
  return isOrderedByKey(topics.get(topic)?.attributes)
}

function apply(tables: Needs, { change }: Change, { timeMs }: EntryInfo): boolean {
  const { topic, group } = change
  if (!ordersTopic(tables, topic) || !tables.groups.has(group)) return false
  for (const [queueId, offset] of change.expected) {
    const queue = { group, topic, queueId }
    const isBlocked =
      orderUnblockAtMs(tables.orders.find(queue)) > timeMs ||
      tables.lockOwner(group, queue, timeMs) !== null
    if (isBlocked || offsetOf(tables, queue) !== offset) return false
  }
  if (!tables.keyed.change(change, timeMs)) return false
  for (const [queueId] of change.expected) tables.orders.clear({ group, topic, queueId })
  for (const [queueId, offset] of change.offsets)
    putOffset(tables, { group, topic, queueId }, offset)
  return true
}

/** Like `KeyedTable.clear`, but keeps the resent messages, which no consumer offset covers. */
function clear({ keyed, valueTable }: Needs, topic: string, group: string): boolean {
  const progress = keyed.find(topic, group)
  if (progress === undefined) return false
  for (const { out } of progress.keys.withoutTexts())
    for (const { queueId, position } of out?.messages ?? [])
      if (queueId === RETRY_QUEUE_ID)
        valueTable.apply(STRANDED.put(String(position), `${topic}@${group}`))
  return keyed.clear(topic, group)
}

/** A record does not contain the positions of its undelivered messages, so all of them count. */
function backlogOf({ topic, group, keys }: KeyedProgress, from: number, to: number): Backlog {
  let messages = 0
  let firstPosition = to
  for (const key of keys.withoutTexts()) {
    const out = key.out?.messages.filter(({ position }) => position >= from && position < to) ?? []
    const waiting = key.next < to ? Math.max(key.waiting, key.isRewound ? 1 : 0) : 0
    messages += out.length + waiting
    if (out.length + waiting > 0)
      firstPosition = Math.min(firstPosition, Math.max(from, firstUnackedPosition(key)))
  }
  return { topic, group, messages, firstPosition }
}

/** The offset of their retry topic has passed these messages, so nothing else keeps them. */
function strandedIn({ valueTable }: Needs, from: number, to: number): Backlog[] {
  return [...STRANDED.entries({ values: name => valueTable.of(name) })].flatMap(([key, name]) => {
    const [firstPosition, group] = [Number(key), name.slice(name.indexOf('@') + 1)]
    if (firstPosition < from || firstPosition >= to) return []
    return { topic: retryTopic(group), group, messages: 1, firstPosition }
  })
}

export const keyedTable = {
  feature: { name: 'order by key', isNeededBy: ({ attributes }) => isOrderedByKey(attributes) },
  create: (_: unknown, secret: string): Own => ({ keyed: new KeyedTable(secret) }),
  view: ({ keyed, orders }): View => ({
    keyed,
    groupsWithOrders() {
      const groups = orders.groups()
      for (const { group, keys } of keyed.all()) if (keys.size > 0) groups.add(group)
      return groups
    }
  }),
  commands: {
    /** Changes a group's progress in a topic that is ordered by key, and its consumer offsets. */
    keyedChange: command({
      number: 46,
      codec: { encode: encodeChange, decode: decodeChange },
      apply
    })
  },
  records: {
    [KEYED_RECORD]: {
      load: ({ keyed }, key, value) => keyed.load(key.toString('utf8', 1), value),
      compared: canonicalRecord
    }
  },
  unsaved: ({ keyed }) => keyed.changes,
  save: ({ keyed }, into) => keyed.capture(into),
  topicPut(tables, { topicName, attributes }) {
    if (isOrderedByKey(attributes)) return
    for (const { topic, group } of tables.keyed.all())
      if (topic === topicName) clear(tables, topic, group)
  },
  groupDeleted: ({ keyed }, group) => keyed.remove(group, undefined),
  offsetsDeleted: ({ keyed }, group, topic) => keyed.remove(group, topic),
  progressReplaced: clear,
  isDelivering: ({ keyed }, topic, group, sinceMs) =>
    (keyed.find(topic, group)?.timeMs ?? Number.NEGATIVE_INFINITY) >= sinceMs,
  ordersTopic,
  cursorOf: ({ keyed }, topic, group) => keyed.find(topic, group)?.cursor,
  backlogsIn: (tables, from, to) => [
    ...Array.from(tables.keyed.all(), each => backlogOf(each, from, to)),
    ...strandedIn(tables, from, to)
  ],
  invariants: {
    'only keys have failures': ({ keyed }) =>
      keyed.usage.total > 0 || keyed.failureUsage.total === 0
  }
} satisfies Table<Needs>
