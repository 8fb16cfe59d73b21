/** Finds the earlier send with a deduplication key, through its marker. */
import {
  getPhysicalOffset,
  getQueueId,
  getQueueOffset,
  storedTopicOf
} from '../../../../protocol/index.ts'
import type { Store } from '../../../../store/index.ts'
import type { MetadataContext } from '../../../metadata/context.ts'
import { type StoredSend, storedSend } from '../sendIds/storedSend.ts'
import {
  findMarker,
  mayHaveMarker,
  queryOrThrow,
  relocatedName,
  unreadableError,
  wasCancelled
} from './markers.ts'

/** How long a client may retry its own send, however short its `withinMs` is, in ms. */
const CLIENT_RETRY_WINDOW_MS = 120_000

/** Maximum number of messages with one id among which a delayed one's delivery is sought. */
const DELIVERIES_MAX = 32

const MS_PER_HOUR = 3_600_000

/** A send that a marker has led to. */
export interface EarlierSend extends StoredSend {
  /** Its stored message. */
  readonly bytes: Buffer
}

/** A deduplication key of a topic. */
export interface DeduplicationKey {
  /** Name of its markers. */
  readonly name: string
  readonly withinMs: number
}

/** Returns how long the marker of a send is needed, in ms. */
export function markerLifeMs(withinMs: number): number {
  return Math.max(withinMs, CLIENT_RETRY_WINDOW_MS)
}

export function searchStartMs(store: Store, withinMs: number): number {
  return Math.max(0, store.storeClock.storeMs() - markerLifeMs(withinMs))
}

/** Returns `searchStartMs` for SEND_UNIQUE. The bound avoids a search in tiered storage. */
export function uniqueSearchStartMs({
  store,
  config
}: Pick<MetadataContext, 'store' | 'config'>): number {
  const { fileReservedTime, timerMaxDelaySec } = config.values
  return searchStartMs(store, fileReservedTime * MS_PER_HOUR + timerMaxDelaySec * 1_000)
}

/**
 * Resolves to the message that a deduplication key's marker belongs to. Rejects if that is damaged,
 * or in a bucket that does not respond.
 */
export async function sendOfMarker(store: Store, marker: Buffer): Promise<EarlierSend | null> {
  const position = getPhysicalOffset(marker, 0) + marker.length
  const message = await store.lookups.messageAtOrThrow(position)
  // The bucket has no messages of deleted or compacted topics, which must not block their keys.
  const { lookups } = store
  if (message === null && (lookups.isRemote(position) || lookups.isDeleted(position))) return null
  if (message === null) throw unreadableError()
  const sent = storedSend(message)
  return sent && Object.assign(sent, { bytes: message })
}

/** Resolves to the newest send with a marker of this name, even if it was relocated; or to null. */
export async function lastSent(
  store: Store,
  name: string,
  sinceMs: number
): Promise<EarlierSend | null> {
  let newest: Buffer | null = null
  for (const each of [name, relocatedName(name)]) {
    const marker = await findMarker(store, each, sinceMs)
    if (marker === null) continue
    if (newest === null || getPhysicalOffset(marker, 0) > getPhysicalOffset(newest, 0))
      newest = marker
  }
  const sent = newest === null ? null : await sendOfMarker(store, newest)
  return sent === null || store.tables.topicEpochs.isDeleted(sent.topic, sent.physicalOffset)
    ? null
    : sent
}

/** Resolves to whether a send's message has expired before every group got it. */
async function hasExpiredUnconsumed(
  store: Store,
  sent: EarlierSend,
  includeTiered: boolean
): Promise<boolean> {
  const { tables } = store
  const { topic, key, physicalOffset, storeTimestamp } = sent
  if (physicalOffset >= tables.visibility(topic).start) return false
  const isLost = (stored: Buffer): boolean =>
    tables.hasExpiredUnconsumed(topic, getQueueId(stored, 0), getQueueOffset(stored, 0))
  if (storedTopicOf(sent.bytes, 0) === topic) return isLost(sent.bytes)
  // A delayed message expires as the copy that was stored when it was due.
  const query = { topic, key, maxMessages: DELIVERIES_MAX, beginTimestamp: storeTimestamp }
  const { messages, incomplete } = await queryOrThrow(store, { ...query, includeTiered })
  if (incomplete !== undefined) throw new Error(`tiered storage cannot be searched: ${incomplete}`)
  return messages.some(isLost)
}

/** Resolves to the earlier send that makes the one with the id `ownId` a duplicate, or null. */
export async function duplicateOf(
  store: Store,
  { name, withinMs }: DeduplicationKey,
  ownId: string | null
): Promise<StoredSend | null> {
  const nowMs = store.storeClock.storeMs()
  const sinceMs = searchStartMs(store, withinMs)
  // A window may be longer than the disks keep the log. A member that is still indexing the bucket
  // cannot search it, and stores a duplicate instead of rejecting new keys.
  const includeTiered = store.tables.tiered.isOn && store.tiered.unindexedBytes === 0
  if (!mayHaveMarker(store, name, sinceMs, includeTiered)) return null
  const marker = await findMarker(store, name, sinceMs, includeTiered)
  const first = marker === null ? null : await sendOfMarker(store, marker)
  if (first !== null && (await hasExpiredUnconsumed(store, first, includeTiered))) return null
  // Markers remain when their topic is deleted.
  if (first === null || store.tables.topicEpochs.isDeleted(first.topic, first.physicalOffset))
    return null
  if (first.key === ownId) return first
  if (first.storeTimestamp <= nowMs - withinMs) return null
  const copy = { ...first, messageId: first.key }
  return (await wasCancelled(store, copy, includeTiered)) ? null : first
}
