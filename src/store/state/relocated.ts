/**
 * Relocated copies of messages that are still needed: unresolved half messages, POP messages in
 * flight, and the last messages of keys in compacted topics. Before the original is trimmed, the
 * leader appends a copy at the end of the log. Applying it makes the tables of all replicas refer
 * to the copy. A copy needs no other marker: a second one only moves the position again, and a late
 * one is ignored.
 *
 *   topic rmq_sys_carried, in no queue · body: the original's bytes as they were in the log
 *   properties, if the original is in flight: GROUP, START_OFFSET and POP_TIME of its checkpoint
 *   properties, if it is the last of its key: LAST
 */

import {
  ByteRange,
  decodeProperties,
  encodeProperties,
  getBodyRange,
  getSysFlag,
  MessageSysFlag,
  putPhysicalOffset,
  STORED_MESSAGE_FIXED_BYTES
} from '../../protocol/index.ts'
import type { MessageInput } from '../messageInput.ts'
import { StoredMessageView } from '../storedMessageView.ts'
import type { PopCheckpointRef } from './types.ts'

const RELOCATED_TOPIC = 'rmq_sys_carried'
const topicBytes = Buffer.from(RELOCATED_TOPIC)
const LAST_PROPERTIES = encodeProperties([['LAST', '1']])
/** Bytes by which the copy of a last message is larger than its original, with IPv4 hosts. */
export const COPY_BYTES: number =
  STORED_MESSAGE_FIXED_BYTES + topicBytes.length + LAST_PROPERTIES.length

/** Reference of a copy to its original. */
export interface Relocated {
  /** Position at which the original was first stored. */
  readonly physicalOffset: number
  readonly queueOffset: number
  /** null for a half message. */
  readonly checkpoint: PopCheckpointRef | null
}

/** `checkpoint`: that of a message in flight; null for a half message. */
export function relocatedCopy(
  original: Buffer,
  checkpoint: PopCheckpointRef | null,
  storeHost: Buffer
): MessageInput {
  const isV6 = storeHost.length > 8
  const hostBits = isV6 ? MessageSysFlag.bornHostV6 | MessageSysFlag.storeHostV6 : 0
  const owner =
    checkpoint === null
      ? []
      : Object.entries({
          GROUP: checkpoint.group,
          START_OFFSET: String(checkpoint.startOffset),
          POP_TIME: String(checkpoint.popTime)
        })
  return {
    topic: RELOCATED_TOPIC,
    queueId: 0,
    flag: 0,
    // Prepared messages are in no consume queue.
    sysFlag: hostBits | MessageSysFlag.transactionPrepared,
    bornTimestamp: 0,
    bornHost: storeHost,
    storeHost,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: original,
    properties: encodeProperties(owner)
  }
}

/** `original`: the last message of a key, as `originalOf` returns it. */
export function lastCopy(original: Buffer, storeHost: Buffer): MessageInput {
  return { ...relocatedCopy(original, null, storeHost), properties: LAST_PROPERTIES }
}

/** Whether a copy was created by `lastCopy`. */
export function isLastCopy({ bytes, propertiesStart, propertiesEnd }: StoredMessageView): boolean {
  return LAST_PROPERTIES.compare(bytes, propertiesStart, propertiesEnd) === 0
}

/** Whether a message, which is in no consume queue, is a copy. */
export function isCopy({ bytes, topicStart, topicEnd }: StoredMessageView): boolean {
  if (topicEnd - topicStart !== topicBytes.length) return false
  return topicBytes.compare(bytes, topicStart, topicEnd) === 0
}

/** Reads a copy in place, within its entry. */
export function readRelocated(copy: StoredMessageView): Relocated {
  const { bytes, at, propertiesStart, propertiesEnd } = copy
  const body = new ByteRange()
  getBodyRange(bytes, at, body)
  const original = new StoredMessageView()
  const problem = original.read(bytes, body.start, body.end)
  if (problem !== null)
    throw new Error(`the copy at ${copy.physicalOffset} contains no message: ${problem}`)
  const { physicalOffset, queueOffset, queueId, topicStart, topicEnd } = original
  const owner = decodeProperties(bytes.subarray(propertiesStart, propertiesEnd))
  const group = owner.get('GROUP')
  if (group === undefined) return { physicalOffset, queueOffset, checkpoint: null }
  const topic = Buffer.from(bytes.subarray(topicStart, topicEnd)).toString()
  const startOffset = Number(owner.get('START_OFFSET'))
  const popTime = Number(owner.get('POP_TIME'))
  return {
    physicalOffset,
    queueOffset,
    checkpoint: { group, topic, queueId, startOffset, popTime }
  }
}

/**
 * Returns the original that a copy contains, or the message itself if it is not a copy. The last
 * message of a key gets the copy's position, because consumers refer to it by that to send it back.
 */
export function originalOf(stored: Buffer): Buffer {
  const transaction = getSysFlag(stored, 0) & MessageSysFlag.transactionMask
  if (transaction !== MessageSysFlag.transactionPrepared) return stored
  const view = new StoredMessageView()
  if (view.read(stored, 0, stored.length) !== null || !isCopy(view)) return stored
  const body = new ByteRange()
  getBodyRange(stored, 0, body)
  if (!isLastCopy(view)) return stored.subarray(body.start, body.end)
  const original = Buffer.from(stored.subarray(body.start, body.end))
  putPhysicalOffset(original, 0, view.physicalOffset)
  return original
}
