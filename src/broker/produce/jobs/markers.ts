/**
 * Marker records are messages that are in no queue and that only the key index finds. They record
 * facts about single messages, in the same entry that makes the fact true. Unlike replicated values
 * they use no memory and expire with their segment, so they need no limit. Members of all versions
 * store them.
 */
import { createHash } from 'node:crypto'
import { getPhysicalOffset, MessageProperty, MessageSysFlag } from '../../../protocol/index.ts'
import type { MessageInput, Store } from '../../../store/index.ts'
import { hostBits } from '../intake/delivery.ts'
import { encodePair } from '../intake/index.ts'

/** The colon keeps clients from sending to it. */
const MARKERS_TOPIC = 'ledgermq:notes'
const BODY = Buffer.from('-')

/**
 * `sent`: the next message of the entry has this deduplication key. `cancelled`: the message with
 * this UNIQ_KEY was cancelled. `change`: records nothing; it makes commands share an entry.
 */
export type MarkerKind = 'sent' | 'cancelled' | 'change'

/** Returns the index key of a marker. `key` may have any length and characters. */
export function markerName(kind: MarkerKind, topic: string, key: string): string {
  const text = JSON.stringify([kind, topic, key])
  return createHash('sha256').update(text).digest('base64url').slice(0, 24)
}

export function markerRecord(name: string, storeHost: Buffer): MessageInput {
  return {
    topic: MARKERS_TOPIC,
    queueId: 0,
    flag: 0,
    // Prepared messages are in no consume queue.
    sysFlag: hostBits(MessageSysFlag.transactionPrepared, storeHost, storeHost),
    bornTimestamp: 0,
    bornHost: storeHost,
    storeHost,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: BODY,
    properties: encodePair(MessageProperty.KEYS, name)
  }
}

/**
 * Resolves to the newest marker of this name stored at or after `sinceMs`, or null. Rejects if it
 * may be among damaged messages.
 */
export async function findMarker(store: Store, name: string, sinceMs = 0): Promise<Buffer | null> {
  const { messages, unreadable } = await store.lookups.query({
    topic: MARKERS_TOPIC,
    key: name,
    maxMessages: 1,
    beginTimestamp: sinceMs,
    endTimestamp: Number.MAX_SAFE_INTEGER
  })
  if (unreadable > 0) throw unreadableError()
  return messages[0] ?? null
}

export function unreadableError(): Error {
  return new Error('a message is damaged and being repaired: try again')
}

/**
 * Resolves to whether a message was cancelled after its copy at `physicalOffset` was stored.
 * `topic` is the one that it was to be delivered to: for a retry, that of its group.
 */
export async function wasCancelled(
  store: Store,
  copy: { topic: string; messageId: string; physicalOffset: number; storeTimestamp: number }
): Promise<boolean> {
  const name = markerName('cancelled', copy.topic, copy.messageId)
  const found = await findMarker(store, name, copy.storeTimestamp)
  return found !== null && getPhysicalOffset(found, 0) > copy.physicalOffset
}
