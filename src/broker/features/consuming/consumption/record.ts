/**
 * The replicated record of how a group consumes a topic: its mode, its filters and its start. Every
 * member can read it. Only the leader's `ConsumptionRecords` writes it.
 */
import { poppedTopicOf, retryTopic } from '../../../../protocol/index.ts'
import {
  type ConsumerOffset,
  type GroupQueue,
  jsonValues,
  liteParentOf,
  type StoreTables,
  upgradeFilterHistory,
  upgradeWays,
  ValueMap
} from '../../../../store/index.ts'

/**
 * How one member receives messages: it pulls queues, pops single messages, pops them in order, or
 * leases jobs as `mq.consume` does.
 */
export type Way = (typeof WAYS)[number]
const WAYS = ['ordered', 'pop', 'pull', 'workers'] as const

/**
 * RocketMQ lets the members of one group receive in different ways. Their mode is `mixed`. A group
 * that is bound to lite topics, or has begun to consume by key, has that mode whatever they send.
 */
export type Mode = Way | 'mixed' | 'lite' | 'keyed'

export type RecordedFilter = readonly [expressionType: string, expression: string]

/**
 * The members' filters, and by queue id the offsets from which they applied. A group that orders by
 * key reads ahead of its offsets, so its period also has the log position up to which it had read.
 */
export type FilterPeriod = readonly [
  filters: readonly RecordedFilter[],
  from: readonly number[],
  position?: number
]

/** Stands for the periods that were removed from a history. */
const REMOVED: FilterPeriod = [[], []]

export interface Consumption {
  /** Sorted. Empty while the group has only subscribed. */
  readonly ways: readonly Way[]
  /** The filters of the live members. Members that pull and select everything may be missing. */
  readonly filters: readonly RecordedFilter[]
  /** Oldest first. Empty if the group has always selected everything. */
  readonly history: readonly FilterPeriod[]
  /** By queue id, the offset at which the group began; null if it skipped nothing. */
  readonly start: readonly (number | null)[]
}

export const NO_CONSUMPTION: Consumption = { ways: [], filters: [], history: [], start: [] }
export const SELECTS_ALL: RecordedFilter = ['TAG', '*']

/**
 * By `topic@group`. The ways precede the JSON, so that reading the mode does not parse that. The
 * JSON omits empty lists.
 */
export const RECORDS = new ValueMap<Consumption>('consumption', {
  encode({ ways, ...lists }) {
    const filled = Object.entries(lists).filter(([, list]) => list.length > 0)
    return `${ways.join('+')} ${JSON.stringify(Object.fromEntries(filled))}`
  },
  decode: text => ({
    ...NO_CONSUMPTION,
    ways: waysIn(text),
    ...JSON.parse(text.slice(text.indexOf(' ')))
  })
})

/**
 * The index of the records whose mode is `workers`, which is written in the same entry as they are.
 * Members of 0.6.0 read and write it too, and expect a worker's filter as the value.
 */
export const LEASED = new ValueMap('leasedGroups', jsonValues<RecordedFilter>())

/** The history of the filters as 0.6.0 stores it, until it has been moved into the record. */
export const SEPARATE_HISTORY = new ValueMap('filterHistory', jsonValues<readonly FilterPeriod[]>())

/** Maximum length of a history's JSON. Beyond it, the oldest periods are removed. */
const HISTORY_CHARACTERS_MAX = 8_192

/** Returns ways in the order of a record, each once. */
export function sortedWays(ways: readonly Way[]): Way[] {
  return WAYS.filter(way => ways.includes(way))
}

function waysIn(text: string | undefined): Way[] {
  return text === undefined || text[0] === ' '
    ? []
    : (text.slice(0, text.indexOf(' ')).split('+') as Way[])
}

/** Returns the record of a group and a topic; `NO_CONSUMPTION` if there is none. */
export function consumptionOf(tables: StoreTables, topic: string, group: string): Consumption {
  const key = `${topic}@${group}`
  const stored = RECORDS.get(tables, key)
  const leased = LEASED.get(tables, key)
  const history = SEPARATE_HISTORY.get(tables, key) ?? []
  if (stored === undefined && leased === undefined && history.length === 0) return NO_CONSUMPTION
  return {
    ...(stored ?? NO_CONSUMPTION),
    ways: upgradeWays(stored?.ways ?? [], leased !== undefined),
    history: upgradeFilterHistory(stored?.history, { leased, history })
  }
}

/**
 * Returns the ways in which a group consumes a topic; none if it has not begun. A retry topic is
 * consumed like the topics whose retries it has.
 */
export function waysOf(tables: StoreTables, topic: string, group: string): readonly Way[] {
  const own = (name: string): readonly Way[] => {
    const key = `${name}@${group}`
    return upgradeWays(waysIn(RECORDS.encoded(tables).get(key)), LEASED.has(tables, key))
  }
  if (topic !== retryTopic(group)) return own(poppedTopicOf(topic, group))
  if (leasesFrom(tables, topic, group)) return ['workers']
  return sortedWays([topic, ...tables.topicsOf(group)].flatMap(own))
}

/**
 * Returns the mode in which a group consumes a topic; null if it has not begun. `lite` and `keyed`
 * are derived instead of stored. They begin and end with entries of their own, so a copy in the
 * record would be wrong until the leader has written it.
 */
export function modeOf(tables: StoreTables, topic: string, group: string): Mode | null {
  if (liteParentOf(tables.groups.get(group)) === topic) return 'lite'
  if (tables.keyed.find(topic, group) !== undefined) return 'keyed'
  const ways = waysOf(tables, topic, group)
  return ways.length > 1 ? 'mixed' : (ways[0] ?? null)
}

/**
 * Returns whether a group's records list a live member. The ways outlast the last one. Gateways,
 * and members that pull and select everything, may be missing.
 */
export function hasRecordedMembers(tables: StoreTables, group: string): boolean {
  return tables
    .topicsOf(group)
    .some(topic => consumptionOf(tables, topic, group).filters.length > 0)
}

/**
 * Returns whether the mode is `workers`. They lease every message of the topic, so the log knows
 * which ones wait, run or are done.
 */
export function leasesAll(tables: StoreTables, topic: string, group: string): boolean {
  return LEASED.has(tables, `${topic}@${group}`)
}

/** Like `leasesAll`, but `topic` may also be one of the group's retry topics. */
export function leasesFrom(tables: StoreTables, topic: string, group: string): boolean {
  return topic === retryTopic(group)
    ? tables.topicsOf(group).some(each => leasesAll(tables, each, group))
    : leasesAll(tables, poppedTopicOf(topic, group), group)
}

/**
 * Returns the filters that applied, or will apply, at an offset, in any mode. The group selects a
 * message if one of them does. Returns none if they are no longer known, and undefined before the
 * first recorded ones. `position` is that of the message in the log.
 */
export function filtersAt(
  tables: StoreTables,
  { topic, group, queueId, offset }: ConsumerOffset,
  position = Number.POSITIVE_INFINITY
): readonly RecordedFilter[] | undefined {
  const { history } = consumptionOf(tables, topic, group)
  const hasBegun = ([, from, read = 0]: FilterPeriod): boolean =>
    (from[queueId] ?? 0) <= offset && read <= position
  return history.findLast(hasBegun)?.[0]
}

/** Returns the offset before which the group received nothing, because it began there; or 0. */
export function startOf(tables: StoreTables, { topic, group, queueId }: GroupQueue): number {
  return consumptionOf(tables, topic, group).start[queueId] ?? 0
}

/** Returns whether these filters differ from those of a history's last period. */
export function needsPeriod(
  history: readonly FilterPeriod[],
  filters: readonly RecordedFilter[]
): boolean {
  return String(filters) !== String(history.at(-1)?.[0] ?? SELECTS_ALL)
}

/** Returns a history with a new period. */
export function withPeriod(
  history: readonly FilterPeriod[],
  period: FilterPeriod
): readonly FilterPeriod[] {
  const periods = [...history, period]
  if (JSON.stringify(periods).length <= HISTORY_CHARACTERS_MAX) return periods
  while (JSON.stringify([REMOVED, ...periods]).length > HISTORY_CHARACTERS_MAX) periods.shift()
  return [REMOVED, ...periods]
}
