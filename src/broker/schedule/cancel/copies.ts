import {
  decodeStoredMessage,
  getPhysicalOffset,
  MessageProperty,
  offsetIdOf,
  RETRY_PREFIX,
  type StoredMessage,
  SystemTopic,
  TOOLS_GROUP
} from '../../../protocol/index.ts'
import { hiddenReason, type Store, subjectOf, type TimerRef } from '../../../store/index.ts'
import { deletedTopicOf } from '../../core/deletedTopics.ts'
import { lastSent, sendOfMarker } from '../../produce/jobs/duplicates.ts'
import {
  findMarkers,
  markerName,
  relocatedName,
  unreadableError
} from '../../produce/jobs/markers.ts'

/** Maximum number of a topic's messages with one key that a request inspects. */
const COPIES_MAX = 1_000
/** The same for its delayed messages, and the waiting retries of all its groups. */
const WAITING_MAX = 10_000
const NO_BODY = Buffer.alloc(0)

/** Messages of a topic, by their UNIQ_KEY or by one of their keys. */
export interface Selection {
  readonly topic: string
  readonly key: string
  readonly isId: boolean
}

/** A message as it is stored in a delay level, among timer messages, or in its queue. */
export interface Copy {
  readonly messageId: string
  /** Topic that it is to be delivered to: for a retry, that of its group. */
  readonly topic: string
  /** The group whose retry this is; empty before the first delivery. */
  readonly group: string
  readonly physicalOffset: number
  readonly storeTimestamp: number
  /** Without its body. */
  readonly stored: StoredMessage
}

/** Too many messages have the key of a request. The message is for the client. */
export class TooManyCopiesError extends Error {
  override readonly name = 'TooManyCopiesError'
}

/**
 * Finds the selected messages in the topic `where`, oldest first, whether or not they are still
 * pending. Only those that are chosen count for the limits. Rejects if it cannot find all.
 */
export async function findCopies(
  store: Store,
  where: string,
  selection: Selection,
  isChosen: (copy: Copy) => boolean = () => true
): Promise<Copy[]> {
  const isWaiting = where === SystemTopic.SCHEDULE || where === SystemTopic.TIMER
  const copies: Copy[] = []
  const visit = (bytes: Buffer): boolean => {
    if (deletedTopicOf(store.tables, bytes) !== null) return true
    const stored = { ...decodeStoredMessage(bytes), body: NO_BODY }
    const { properties, physicalOffset, storeTimestamp } = stored
    const topic = isWaiting ? (properties.get(MessageProperty.REAL_TOPIC) ?? '') : where
    const isRetry = topic.startsWith(RETRY_PREFIX) && (isWaiting || where !== selection.topic)
    const group = isRetry ? topic.slice(RETRY_PREFIX.length) : ''
    const origin = group === '' ? topic : properties.get(MessageProperty.RETRY_TOPIC)
    const messageId = properties.get(MessageProperty.UNIQ_KEY) ?? offsetIdOf(stored)
    if (origin !== selection.topic || (messageId === selection.key) !== selection.isId) return true
    const copy = { messageId, topic, group, physicalOffset, storeTimestamp, stored }
    if (!isChosen(copy)) return false
    copies.push(copy)
    return true
  }
  const { unreadable, isCut } = await store.lookups.query({
    topic: where,
    origin: selection.topic,
    key: selection.key,
    maxMessages: isWaiting ? WAITING_MAX : COPIES_MAX,
    beginTimestamp: 0,
    endTimestamp: Number.MAX_SAFE_INTEGER,
    visit
  })
  if (unreadable > 0) throw unreadableError()
  if (isCut === true || copies.length > COPIES_MAX)
    throw new TooManyCopiesError(
      selection.isId
        ? `the message ${selection.key} has too many copies to inspect`
        : `too many messages have the key ${selection.key}: use their ids`
    )
  return copies.reverse()
}

/** Like `findCopies`, for several selections. */
export async function findAll(
  store: Store,
  where: string,
  selections: readonly Selection[]
): Promise<Copy[]> {
  const copies: Copy[] = []
  for (const selection of selections) copies.push(...(await findCopies(store, where, selection)))
  return copies
}

/** Returns the timer of a copy among timer messages. */
export function timerOf({ stored, physicalOffset }: Copy): TimerRef {
  const dueMs = Number(stored.properties.get(MessageProperty.TIMER_DELIVER_MS))
  return { dueMs, position: physicalOffset }
}

/** Resolves to whether a delayed or timer copy is neither delivered nor cancelled. */
export async function isAwaitingDelivery({ tables, lookups }: Store, copy: Copy): Promise<boolean> {
  const { topic, queueId, queueOffset } = copy.stored
  if (topic === SystemTopic.SCHEDULE)
    return (
      queueOffset >= tables.delayProgress(queueId + 1) &&
      hiddenReason(tables, subjectOf(copy.stored)) === null
    )
  const timer = timerOf(copy)
  const [found] = await lookups.timers(timer, timer.dueMs, 1)
  return found?.position === timer.position
}

/** Returns whether a group's offset is after a copy in a queue. */
export function isPassed({ tables }: Store, { stored }: Copy, group: string): boolean {
  return tables.consumerOffset(group, stored.topic, stored.queueId) > stored.queueOffset
}

/** Returns the groups that consume a topic. */
export function consumersOf({ tables }: Store, topic: string): string[] {
  return tables.groupsOf(topic).filter(group => group !== TOOLS_GROUP)
}

/** Resolves to whether a selected message waits, or is in its queue and not consumed by all. */
export async function isPending(store: Store, selection: Selection): Promise<boolean> {
  // In the order in which a message moves, so that it cannot slip through.
  for (const where of [SystemTopic.SCHEDULE, SystemTopic.TIMER])
    for (const copy of await findCopies(store, where, selection))
      if (await isAwaitingDelivery(store, copy)) return true
  const groups = consumersOf(store, selection.topic)
  return (await findCopies(store, selection.topic, selection)).some(
    copy => groups.length === 0 || !groups.every(group => isPassed(store, copy, group))
  )
}

/** Resolves to the messages that were sent with a deduplication key, newest first. */
export async function sentWith(store: Store, topic: string, key: string): Promise<Selection[]> {
  const name = markerName('sent', topic, key)
  const markers = []
  for (const each of [name, relocatedName(name)]) {
    const found = await findMarkers(store, each, COPIES_MAX)
    if (found === null)
      throw new TooManyCopiesError(`too many messages have the key ${key}: use their ids`)
    markers.push(...found)
  }
  const ids = new Set<string>()
  const unique = await lastSent(store, markerName('unique', topic, key), 0)
  if (unique !== null) ids.add(unique.key)
  for (const marker of markers) {
    const sent = await sendOfMarker(store, marker).catch((error: unknown) => {
      // A message that was still pending when its segment was trimmed has a newer marker.
      if (getPhysicalOffset(marker, 0) < store.runtime().logStartPosition) return null
      throw error
    })
    if (sent?.topic === topic) ids.add(sent.key)
  }
  return [...ids].map(id => ({ topic, key: id, isId: true }))
}
