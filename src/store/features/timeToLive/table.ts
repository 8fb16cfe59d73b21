/**
 * The time to live of a topic's messages (docs/guides/time-to-live.md). The leader decides up to
 * which log position they have expired, and records it as a value. So no reader reads a clock, and
 * all members hide the same messages.
 */
import { liteTopicOf, RETRY_PREFIX, resolverOf, timeToLiveMs } from '../../../protocol/index.ts'
import type { KeptMessages } from '../../metadata/moved.ts'
import type { OffsetsView } from '../../metadata/offsets.ts'
import type { TopicsView } from '../../metadata/topics.ts'
import { upgradeExpiredEnd } from '../../migrations/records.ts'
import type { QueueUnit } from '../../queues/consumeQueue.ts'
import type { Table } from '../../state/table.ts'
import type { HidingRule, Subject } from '../../state/visibility.ts'
import type { ValueTables } from '../../values/table.ts'
import { jsonValues, type PutValue, ValueMap } from '../../values/valueMap.ts'

type Range = readonly [from: number, to: number]

interface Start extends NonNullable<HidingRule['start']> {
  /** Store time of the last expired message, ms. */
  readonly storeMs: number
  /** By queue id, a range of offsets with all expired messages that some group had not passed. */
  readonly unconsumed: readonly Range[]
}

const NAMESPACE = 'expired'
/** The end of the last expired message, by topic. It never moves back. */
const STARTS = new ValueMap(NAMESPACE, jsonValues<Start>())
const NONE_YET: Start = { position: 0, offsets: [], storeMs: 0, unconsumed: [] }

export interface Own {
  /** `STARTS`, decoded. */
  readonly unexpired: Map<string, Start>
}

export interface Needs extends Own, ValueTables, TopicsView, OffsetsView {
  readonly kept: KeptMessages
  /** Log time of the last applied entry, ms. */
  readonly timeMs: number
}

export interface View {
  /** Returns whether a message has expired, unless all groups had certainly passed it. */
  hasExpiredUnconsumed(topic: string, queueId: number, offset: number): boolean
}

export interface Log {
  readonly nowMs: number
  readonly deadLetterReservedMs: number
  firstYounger(ageMs: number): Promise<number>
  readonly lookups: {
    storeTimeAt(topic: string, queueId: number, offset: number): Promise<number>
    earliestStoreTime(topic: string, queueId: number): Promise<number>
    offsetByTime(topic: string, queueId: number, timeMs: number, bound: 'upper'): Promise<number>
    offsetByPosition(topic: string, queueId: number, position: number): Promise<number>
    unit(topic: string, queueId: number, offset: number): Promise<QueueUnit | null>
  }
  queueIds(topic: string): Iterable<number>
  hide(topic: string, position: number, command: PutValue): Promise<unknown>
}

function hides(
  { unexpired, topics }: Needs,
  topic: string,
  _group: string,
  isPending: boolean
): HidingRule | undefined {
  if (unexpired.size > 0 && topic.startsWith(RETRY_PREFIX)) {
    // The original may have been in another log, so only its time can be compared.
    const test = ({ origin, deadLetterTopic, position, firstStoreMs }: Subject): boolean => {
      const start = unexpired.get(deadLetterTopic ?? origin) ?? NONE_YET
      return position < start.position || firstStoreMs <= start.storeMs
    }
    return { reason: 'expired', test }
  }
  // The time of a delayed message begins when it is due.
  if (isPending) return undefined
  const parent = unexpired.size > 0 ? liteTopicOf(topic)?.parent : undefined
  const start = unexpired.get(parent ?? topic)
  if (start !== undefined)
    return { reason: 'expired', start: parent === undefined ? start : { ...start, offsets: [] } }
  return timeToLiveMs(topics.get(topic)) > 0 ? { reason: 'expired', start: NONE_YET } : undefined
}

function unconsumedOf(start: Start | undefined, queueId: number): Range {
  return start?.unconsumed[queueId] ?? [0, 0]
}

/** Returns a queue's `Start.unconsumed` once the messages before `end` have expired. */
function unconsumedUntil(
  tables: Needs,
  topic: string,
  groups: readonly string[],
  queueId: number,
  end: number
): Range {
  const start = tables.unexpired.get(topic)
  const [from, to] = unconsumedOf(start, queueId)
  const offsets = groups.map(group => tables.consumerOffset(group, topic, queueId))
  const passed = offsets.length === 0 ? 0 : Math.min(...offsets)
  const first = Math.max(passed, start?.offsets[queueId] ?? 0)
  return first >= end ? [from, to] : [from < to ? from : first, end]
}

/** Returns the store time up to which the topic's messages have expired; -1 if none has. */
async function expiredUntil(
  tables: Needs,
  log: Log,
  topic: string,
  liveMs: number
): Promise<number> {
  const { lookups } = log
  let untilMs = log.nowMs - liveMs
  // A wrong clock may have stamped the messages, or be running now. Log time follows no step.
  // Moved messages have no entries any more, so only their segments show their age.
  const old = tables.kept.segments.findLast(
    ({ lastTimeMs }) => lastTimeMs <= tables.timeMs - liveMs
  )
  const young = Math.max(old?.end ?? 0, await log.firstYounger(liveMs))
  if (young === 0) return -1
  for (const id of Number.isFinite(young) ? [...log.queueIds(topic)] : []) {
    const offset = await lookups.offsetByPosition(topic, id, young)
    const storeMs = await lookups.storeTimeAt(topic, id, offset)
    if (storeMs >= 0) untilMs = Math.min(untilMs, storeMs - 1)
  }
  return untilMs
}

/** Hides the topic's messages that are older than `liveMs`. */
async function expireTopic(tables: Needs, log: Log, topic: string, liveMs: number): Promise<void> {
  const { lookups } = log
  const untilMs = await expiredUntil(tables, log, topic, liveMs)
  const isExpired = (timeMs: number): boolean => timeMs >= 0 && timeMs <= untilMs
  const queueIds = [...log.queueIds(topic)]
  // Store times never decrease along the log, so the last expired message divides all queues.
  let position = 0
  let storeMs = 0
  for (const id of queueIds) {
    if (!isExpired(await lookups.earliestStoreTime(topic, id))) continue
    const last = await lookups.offsetByTime(topic, id, untilMs, 'upper')
    const unit = await lookups.unit(topic, id, last)
    const lastMs = await lookups.storeTimeAt(topic, id, last)
    // After a trim during the search, it may be the first one that is left.
    if (unit === null || !isExpired(lastMs)) continue
    position = Math.max(position, unit.physicalOffset + unit.size)
    storeMs = Math.max(storeMs, lastMs)
  }
  if (position === 0) return
  const offsets = Array<number>(Math.max(...queueIds) + 1).fill(0)
  for (const id of queueIds) offsets[id] = await lookups.offsetByPosition(topic, id, position)
  const groups = tables.groupsOf(topic)
  const unconsumed = offsets.map((end, id) => unconsumedUntil(tables, topic, groups, id, end))
  await log.hide(topic, position, STARTS.put(topic, { position, offsets, storeMs, unconsumed }))
}

async function expire(tables: Needs, log: Log): Promise<void> {
  let failure: unknown
  for (const settings of [...tables.topics.values()]) {
    const isOfDeadLetters = resolverOf(settings.topicName) !== null
    const liveMs = timeToLiveMs(settings) || (isOfDeadLetters ? log.deadLetterReservedMs : 0)
    if (liveMs === 0) continue
    // A topic that cannot be read must not keep the others from expiring.
    await expireTopic(tables, log, settings.topicName, liveMs).catch((error: unknown) => {
      failure ??= error
    })
  }
  // A decision may have raced with the deletion of its topic.
  for (const topic of [...tables.unexpired.keys()])
    if (!tables.topics.has(topic)) await log.hide(topic, 0, STARTS.put(topic, null))
  if (failure !== undefined) throw failure
}

export const expiryTable = {
  feature: {
    name: 'a time to live',
    namespace: NAMESPACE,
    isNeededBy: settings => timeToLiveMs(settings) > 0
  },
  create({ valueTable }): Own {
    const unexpired = new Map<string, Start>()
    valueTable.watch(NAMESPACE, (topic, value) => {
      if (value === null) unexpired.delete(topic)
      else unexpired.set(topic, upgradeExpiredEnd(JSON.parse(value)))
    })
    return { unexpired }
  },
  view: ({ unexpired }): View => ({
    hasExpiredUnconsumed(topic, queueId, offset) {
      const [from, to] = unconsumedOf(unexpired.get(topic), queueId)
      return offset >= from && offset < to
    }
  }),
  topicDeleted: ({ valueTable }, topic) => valueTable.apply(STARTS.put(topic, null)),
  hides,
  expire
} satisfies Table<Needs, Log>
