/** The state of one copy of a message for one group, from the log's tables. */

import {
  dlqTopic,
  encodePopHandle,
  encodeProperties,
  holdsWaitingMessages,
  lightQueueOf,
  type MessageCopy,
  MessageProperty,
  offsetMessageId,
  POP_ORDER_REVIVE_QUEUE,
  RetryMark,
  SystemTopic
} from '../../../protocol/index.ts'
import {
  firstOpen,
  isWithdrawn,
  type KeyedProgress,
  type PopQueueRef
} from '../../../store/index.ts'
import { keyNamed } from '../../consume/keyed/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { isStatic } from '../../metadata/staticTopics/index.ts'
import type { Copy } from './copies.ts'

type Needs = Pick<
  MetadataContext,
  'store' | 'config' | 'topics' | 'consumers' | 'stats' | 'storeHost'
>

type State = Pick<MessageCopy, 'state'> & Partial<MessageCopy>

/** A message in a queue that a group reads. */
interface Place extends PopQueueRef {
  readonly offset: number
}

/** States that say nothing if reads leave the message out. */
const UNLESS_LEFT_OUT: readonly State['state'][] = [
  'QUEUED',
  'BEHIND',
  'FETCHED',
  'PASSED',
  'BROADCAST'
]

/** An empty group asks about the message itself. */
export async function stateOf(copy: Copy, group: string, broker: Needs): Promise<State> {
  if (holdsWaitingMessages(copy.topic)) return await ofWaiting(copy, broker)
  if (group === '') return { state: 'STORED' }
  const place = placeOf(copy, group)
  if (copy.topic === dlqTopic(group)) return { state: isPassed(place, broker) ? 'SETTLED' : 'DEAD' }
  const keyed = broker.store.tables.keyed.find(copy.topic, group)
  const found =
    keyed === undefined
      ? (ofPopped(place, broker) ?? (await ofQueued(place, broker)))
      : ofKeyed(copy, keyed, broker)
  if (!UNLESS_LEFT_OUT.includes(found.state)) return found
  const unit = await broker.store.lookups.unit(copy.topic, copy.queueId, copy.queueOffset)
  // The index still has the messages of a topic that was deleted and made anew.
  if (unit?.physicalOffset !== copy.physicalOffset) return { state: 'UNKNOWN' }
  if (isWithdrawn(broker.store.tables, copy.topic, copy.physicalOffset))
    return { state: 'WITHDRAWN' }
  return isFiltered(copy, group, broker) ? { state: 'FILTERED' } : found
}

async function ofWaiting(copy: Copy, { store }: Needs): Promise<State> {
  const { topic, queueId, queueOffset, physicalOffset: position } = copy
  if (topic === SystemTopic.SCHEDULE) {
    const unit = await store.lookups.unit(topic, queueId, queueOffset)
    const hasEnded =
      store.tables.delayProgress(queueId + 1) > queueOffset ||
      isWithdrawn(store.tables, copy.target, position)
    if (unit === null || hasEnded) return { state: 'ENDED' }
    // Levels go by the clock of store times.
    const aheadMs = store.dates.storeMs() - store.dates.wallMs()
    return { state: 'DELAYED', dueTimestamp: Math.round(unit.tagsCode - aheadMs) }
  }
  if (topic !== SystemTopic.TIMER)
    return { state: store.tables.transactions.has(position) ? 'UNCOMMITTED' : 'ENDED' }
  const dueMs = Number(copy.properties.get(MessageProperty.TIMER_DELIVER_MS))
  const [timer] = dueMs >= 0 ? await store.lookups.timers({ dueMs, position }, dueMs, 1) : []
  return timer?.position === position
    ? { state: 'DELAYED', dueTimestamp: dueMs }
    : { state: 'ENDED' }
}

/** Returns where the group reads a copy: in the queue of its lite topic, if it has one. */
function placeOf({ topic, queueId, queueOffset, properties }: Copy, group: string): Place {
  const lite = lightQueueOf(topic, properties.get(MessageProperty.LITE_TOPIC) ?? '')
  const at = properties.get(MessageProperty.INNER_MULTI_DISPATCH)?.split(',').indexOf(lite) ?? -1
  const offset = properties.get(MessageProperty.INNER_MULTI_QUEUE_OFFSET)?.split(',')[at]
  return offset === undefined
    ? { group, topic, queueId, offset: queueOffset }
    : { group, topic: lite, queueId: 0, offset: Number(offset) }
}

function isPassed({ group, topic, queueId, offset }: Place, { store }: Needs): boolean {
  return store.tables.consumerOffset(group, topic, queueId) > offset
}

function isFiltered(copy: Copy, group: string, { consumers }: Needs): boolean {
  const subscription = consumers.find(group)?.subscriptions.get(copy.topic)
  if (subscription === undefined || copy.topic !== copy.origin) return false
  const { filter, tags } = subscription
  if (filter === null)
    return tags.length > 0 && !tags.includes(copy.properties.get(MessageProperty.TAGS) ?? '')
  const properties = encodeProperties(copy.properties)
  return !filter.matchesProperties(properties, 0, properties.length)
}

/** Returns null if no pop has the message, and none has acknowledged it out of turn. */
function ofPopped(place: Place, broker: Needs): State | null {
  const { tables } = broker.store
  const { queueId, offset } = place
  const inFlight = (
    pop: { startOffset: number; popTime: number; reviveQueueId: number },
    visibleMs: number
  ): State => {
    const { brokerName } = broker.config.settings
    const rest = { invisibleMs: 0, mark: RetryMark.none, brokerName, queueId, offset }
    return {
      state: 'IN_FLIGHT',
      dueTimestamp: wallMsOf(visibleMs, broker),
      handle: encodePopHandle({ ...pop, ...rest }),
      topic: place.topic,
      queueId,
      queueOffset: offset
    }
  }
  for (const checkpoint of tables.pops.of(place)) {
    const { startOffset, popTime, dueMs } = checkpoint
    if (checkpoint.has(offset)) return inFlight({ startOffset, popTime, reviveQueueId: 0 }, dueMs)
  }
  const order = tables.popOrder(place)
  const message = order?.messages.find(each => each.offset === offset)
  if (order === undefined || message === undefined) return null
  if (message.acknowledged) return { state: 'PASSED' }
  const { popTime, invisibleMs } = order
  const pop = { startOffset: offset, popTime, reviveQueueId: POP_ORDER_REVIVE_QUEUE }
  const state = inFlight(pop, message.visibleMs ?? popTime + invisibleMs)
  return { ...state, isBlocking: true, retries: message.consumed }
}

async function ofQueued(place: Place, broker: Needs): Promise<State> {
  const { store, topics, consumers, stats } = broker
  const { group, topic, queueId, offset } = place
  const settings = topics.find(topic)
  if (settings !== undefined && isStatic(settings)) return { state: 'UNKNOWN' }
  if (consumers.find(group)?.messageModel === 'BROADCASTING') return { state: 'BROADCAST' }
  if (isPassed(place, broker)) return { state: 'PASSED' }
  const stored = store.tables.consumerOffset(group, topic, queueId)
  const consumed = store.queues.resolve(
    topic,
    queueId,
    Math.max(stored, store.queues.minOffset(topic, queueId))
  )
  const clientId = store.tables.lockOwner(group, place, store.raft.timeMs())
  const isPopped = store.tables.popOrder(place)?.messages.some(each => !each.acknowledged) === true
  // Deliveries to a member that has gone since don't count.
  const pulled =
    consumers.find(group) === undefined
      ? consumed
      : stats.pulledOffset(group, topic, queueId, { consumed, end: offset + 1 })
  if (offset > consumed && (isPopped || (clientId !== null && pulled > consumed))) {
    const first = await store.lookups.unit(topic, queueId, consumed)
    return { state: 'BEHIND', blockerId: idOf(first?.physicalOffset, broker) }
  }
  if (pulled <= offset) return { state: 'QUEUED' }
  return { state: 'FETCHED', clientId: clientId ?? '', isBlocking: clientId !== null }
}

function ofKeyed(copy: Copy, { group, cursor, keys }: KeyedProgress, broker: Needs): State {
  const position = copy.physicalOffset
  const key = keyNamed(name => copy.properties.get(name), position)
  const record = keys.get(key)
  const out = record?.out?.isVoid === true ? undefined : record?.out
  const at = out?.messages.findIndex(each => each.position === position) ?? -1
  const waits =
    position >= cursor
      ? !isPassed(placeOf(copy, group), broker)
      : record !== undefined && position >= record.next && (record.waiting > 0 || record.isRewound)
  if (at < 0 && !waits) return { state: 'PASSED', key }
  if (record === undefined || out === undefined) return { state: 'QUEUED', key }
  if (at !== 0) return { state: 'BEHIND', key, blockerId: idOf(firstOpen(record), broker) }
  const { deliveries, failure } = out.messages[0]!
  const first = { key, isBlocking: true, retries: deliveries, clientId: out.worker, ...failure }
  if (out.state === 'held') return { ...first, state: 'HELD' }
  if (out.given === 0 || out.visibleMs <= broker.store.raft.timeMs())
    return { ...first, state: 'QUEUED' }
  const dueTimestamp = wallMsOf(out.visibleMs, broker)
  if (out.state === 'paused') return { ...first, state: 'PAUSED', dueTimestamp }
  return { ...first, state: 'IN_FLIGHT', dueTimestamp, retries: Math.max(0, deliveries - 1) }
}

/** Converts a log time to the time of day. */
function wallMsOf(logMs: number, { store }: Needs): number {
  return Math.round(store.dates.wallMs() + logMs - store.raft.timeMs())
}

function idOf(position: number | undefined, { storeHost }: Needs): string {
  return position === undefined ? '' : offsetMessageId(storeHost, position)
}
