import {
  decodeStoredMessage,
  MessageProperty,
  offsetIdOf,
  popRetryTopics,
  RETRY_PREFIX,
  retryTopic,
  type StoredMessage,
  SystemTopic,
  storedTopicOf,
  TOOLS_GROUP
} from '../../../../protocol/index.ts'
import { hiddenReason, type Store, subjectOf, type TimerRef } from '../../../../store/index.ts'
import { deletedTopicOf } from '../../../core/deletedTopics.ts'
import type { ForwardingContext } from '../../cluster/forwarding/context.ts'
import { queryOrThrow } from '../../sending/deduplication/markers.ts'

/** Maximum number of a topic's messages with one key that a request inspects. */
export const COPIES_MAX = 1_000
/** The same for its delayed messages, and the waiting retries of all its groups. */
const WAITING_MAX = 10_000
export const NO_BODY = Buffer.alloc(0)

/** Messages of a topic, by their UNIQ_KEY or by one of their keys. */
export interface Selection {
  readonly topic: string
  readonly key: string
  readonly isId: boolean
  /** Restricts the messages with an id to those that also have this key. */
  readonly withKey?: string
  /** Restricts them to the copies of this message. */
  readonly sent?: Omit<StoredMessage, 'body'>
  /** The log position of a message that has only an offset id. */
  readonly position?: number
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
  const { withKey, sent, position } = selection
  const isWaiting = where === SystemTopic.SCHEDULE || where === SystemTopic.TIMER
  const copies: Copy[] = []
  const visit = (bytes: Buffer): boolean => {
    if (deletedTopicOf(store.tables, bytes) !== null) return true
    const stored = Object.assign(decodeStoredMessage(bytes), { body: NO_BODY })
    const { properties, physicalOffset, storeTimestamp } = stored
    const topic = isWaiting ? (properties.get(MessageProperty.REAL_TOPIC) ?? '') : where
    const isRetry = topic.startsWith(RETRY_PREFIX) && (isWaiting || where !== selection.topic)
    const group = isRetry ? topic.slice(RETRY_PREFIX.length) : ''
    const origin = group === '' ? topic : properties.get(MessageProperty.RETRY_TOPIC)
    const messageId = properties.get(MessageProperty.UNIQ_KEY) ?? offsetIdOf(stored)
    if (origin !== selection.topic || (messageId === selection.key) !== selection.isId) return true
    if (
      withKey !== undefined &&
      !properties.get(MessageProperty.KEYS)?.split(' ').includes(withKey)
    )
      return false
    if (sent !== undefined && !mayBeCopyOf(sent, stored, isRetry)) return false
    const copy = { messageId, topic, group, physicalOffset, storeTimestamp, stored }
    if (!isChosen(copy)) return false
    copies.push(copy)
    return true
  }
  if (position !== undefined) {
    const bytes = await store.lookups.messageAt(position)
    if (bytes !== null && storedTopicOf(bytes) === where) visit(bytes)
    return copies
  }
  const { isCut, incomplete } = await queryOrThrow(store, {
    topic: where,
    origin: selection.topic,
    key: selection.key,
    maxMessages: isWaiting ? WAITING_MAX : COPIES_MAX,
    visit
  })
  if (incomplete !== undefined) throw new Error(`${incomplete}: try again`)
  if (isCut === true || copies.length > COPIES_MAX)
    throw new TooManyCopiesError(
      selection.isId
        ? `the message ${selection.key} has too many copies to inspect`
        : `too many messages have the key ${selection.key}: use their ids`
    )
  return copies.reverse()
}

/** Returns false for a message that only shares its id with the one that was sent. */
function mayBeCopyOf(
  sent: Omit<StoredMessage, 'body'>,
  found: StoredMessage,
  isRetry: boolean
): boolean {
  const isEqual = (name: string): boolean =>
    found.properties.get(name) === sent.properties.get(name)
  const isDelayed = sent.topic === SystemTopic.SCHEDULE || sent.topic === SystemTopic.TIMER
  if (!isRetry && !isDelayed) return found.physicalOffset === sent.physicalOffset
  return (
    found.bornTimestamp === sent.bornTimestamp &&
    [MessageProperty.KEYS, MessageProperty.TAGS].every(isEqual) &&
    // A consumer may compress its own copy differently, and an operator may correct it.
    (isRetry || found.bodyCrc === sent.bodyCrc)
  )
}

/** Like `findCopies`, for several selections. */
export async function findAll(
  store: Store,
  where: string,
  selections: readonly Selection[],
  isChosen?: (copy: Copy) => boolean
): Promise<Copy[]> {
  const copies: Copy[] = []
  for (const selection of selections)
    if (mayHaveCopies(store, where, selection))
      copies.push(...(await findCopies(store, where, selection, isChosen)))
  return copies
}

/** Returns false if memory shows that `findCopies` would find nothing. */
function mayHaveCopies(store: Store, where: string, { topic, key, position }: Selection): boolean {
  return position !== undefined || store.lookups.mayHaveKey({ topic: where, origin: topic, key })
}

/** Like `findCopies` in a holding topic, for those that are neither delivered nor cancelled. */
export async function findWaiting(
  store: Store,
  where: string,
  selection: Selection
): Promise<Copy[]> {
  const waiting: Copy[] = []
  for (const copy of await findCopies(store, where, selection))
    if (await isAwaitingDelivery(store, copy)) waiting.push(copy)
  return waiting
}

/**
 * Rejects with TooManyCopiesError if the copies with one id have different contents. Equal ones are
 * what a producer's retry stores.
 */
export function assertUnambiguous(copies: readonly Copy[]): void {
  const contents = new Set<string>()
  for (const copy of copies) {
    const { bodyCrc, properties } = copy.stored
    const names = [MessageProperty.KEYS, MessageProperty.TAGS].map(name => properties.get(name))
    contents.add(JSON.stringify([bodyCrc, names]))
  }
  if (contents.size > 1)
    throw new TooManyCopiesError(
      `${contents.size} different messages have the id ${copies[0]!.messageId}: cancel them by key, or recall them`
    )
}

/** Like `findCopies`, in the retry topics of a group. */
export async function findRetried(
  store: Store,
  selection: Selection,
  group: string
): Promise<Copy[]> {
  const copies: Copy[] = []
  for (const where of new Set([retryTopic(group), ...popRetryTopics(selection.topic, group)]))
    if (store.queues.queueIds(where).length > 0)
      copies.push(...(await findCopies(store, where, selection)))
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
  return (await lookups.pendingTimers([timerOf(copy)])).length > 0
}

/** Returns whether a group's offset is after a copy in a queue. */
export function isPassed({ tables }: Store, { stored }: Copy, group: string): boolean {
  return tables.consumerOffset(group, stored.topic, stored.queueId) > stored.queueOffset
}

/** Returns the groups that consume a topic. */
export function consumersOf({ tables }: Store, topic: string): string[] {
  return tables.groupsOf(topic).filter(group => group !== TOOLS_GROUP)
}

/** Returns the groups that have offsets for a topic, or members that subscribe to it. */
export function groupsOf(
  { store, consumers }: Pick<ForwardingContext, 'store' | 'consumers'>,
  topic: string
): string[] {
  const all = new Set([...store.tables.groupsOf(topic), ...consumers.groupsOfTopic(topic)])
  return [...all].filter(group => group !== TOOLS_GROUP)
}
