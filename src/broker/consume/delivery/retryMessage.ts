import {
  DLQ_PREFIX,
  decodeStoredMessage,
  dlqTopic,
  encodeHost,
  encodePopHandle,
  encodeProperties,
  type Failure,
  FIRST_POSITION,
  getQueueOffset,
  retryTopic as groupRetryTopic,
  hostBits,
  isGroupTopic,
  keptProperties,
  MessageProperty,
  type PopHandle,
  PROPERTIES_BYTES_MAX,
  poppedTopicOf,
  putPhysicalOffset,
  type StoredMessage,
  type StoreReason,
  setFailure,
  storedMessageSize,
  writeStoredMessage
} from '../../../protocol/index.ts'
import {
  type MessageInput,
  type PopCheckpoint,
  type Store,
  subjectOf
} from '../../../store/index.ts'
import { originIdOf } from '../../core/originId.ts'
import { copyForTopic } from '../../produce/validation/delivery.ts'
import type { ConsumeContext } from '../context.ts'

/** Returns how often the reading group has failed. A dead letter has another group's count. */
export function earlierFailures({
  topic,
  reconsumeTimes
}: Pick<StoredMessage, 'topic' | 'reconsumeTimes'>): number {
  return topic.startsWith(DLQ_PREFIX) ? 0 : reconsumeTimes
}

/** Returns an unacknowledged message as it is stored in its retry topic. */
export function revivedMessage(
  stored: Buffer,
  checkpoint: Pick<PopCheckpoint, 'group' | 'popTime' | 'failures'> & {
    readonly gateway?: number | undefined
  },
  retryTopic: string,
  { store, storeHost }: Pick<ConsumeContext, 'store' | 'storeHost'>
): MessageInput {
  const message = decodeStoredMessage(stored)
  const properties = propertiesOf(message, 'retry')
  const before = earlierFailures(message)
  if (before === 0 || !properties.has(MessageProperty.FIRST_POP_TIME))
    properties.set(MessageProperty.FIRST_POP_TIME, String(checkpoint.popTime))
  properties.set(MessageProperty.ORIGIN_GROUP, checkpoint.group)
  if (checkpoint.gateway !== undefined || mayExpire(store, message, checkpoint.group))
    setFirstPosition(properties, message)
  return retried(stored, retryTopic, properties, before + checkpoint.failures, storeHost)
}

/**
 * Returns a leased message as it is stored in %RETRY%group, like one that was sent back. It keeps
 * its last failure unless there is a new one.
 */
export function requeuedMessage(
  stored: Buffer,
  { group, topic, failures }: Pick<PopCheckpoint, 'group' | 'topic' | 'failures'>,
  failure: Failure | null,
  { store, storeHost }: Pick<ConsumeContext, 'store' | 'storeHost'>
): MessageInput {
  const message = decodeStoredMessage(stored)
  const properties = propertiesOf(message, 'retry')
  setOrigin(properties, message, poppedTopicOf(topic, group))
  if (failure !== null) setFailure(properties, failure, false)
  if (mayExpire(store, message, group)) setFirstPosition(properties, message)
  const total = earlierFailures(message) + failures
  return retried(stored, groupRetryTopic(group), properties, total, storeHost)
}

function setOrigin(properties: Map<string, string>, message: StoredMessage, topic: string): void {
  if (!properties.has(MessageProperty.RETRY_TOPIC))
    properties.set(MessageProperty.RETRY_TOPIC, topic)
  properties.set(MessageProperty.ORIGIN_MESSAGE_ID, originIdOf(message))
}

/** Returns whether the retries of a message expire with it, and so must name its position. */
export function mayExpire({ tables }: Store, message: StoredMessage, group: string): boolean {
  return tables.visibility(subjectOf(message, group).origin).rules.some(rule => rule.start)
}

/** Records where a message was stored before its first retry. It replaces a producer's value. */
export function setFirstPosition(properties: Map<string, string>, message: StoredMessage): void {
  if (!properties.has(FIRST_POSITION) || !isGroupTopic(message.topic))
    properties.set(FIRST_POSITION, `${message.storeTimestamp} ${message.physicalOffset}`)
}

/**
 * Returns a message that has exhausted its group's retries as it is stored in the dead letter
 * queue, like one that was sent back.
 */
export function deadMessage(
  stored: Buffer,
  { group, topic, failures }: Pick<PopCheckpoint, 'group' | 'topic' | 'failures'>,
  storeHost: Buffer,
  failure: Failure | null = null
): MessageInput {
  const message = decodeStoredMessage(stored)
  const properties = propertiesOf(message, 'deadLetter')
  setOrigin(properties, message, topic)
  setFailure(properties, failure, true)
  return retried(
    stored,
    dlqTopic(group),
    properties,
    earlierFailures(message) + failures,
    storeHost
  )
}

function propertiesOf(
  { topic, properties }: StoredMessage,
  reason: StoreReason
): Map<string, string> {
  const kept = keptProperties(properties, reason)
  if (isGroupTopic(topic)) return kept
  // Any producer can set these, and a dead letter is resent to the topic that it names.
  kept.delete(MessageProperty.RETRY_TOPIC)
  kept.delete(MessageProperty.ORIGIN_MESSAGE_ID)
  return kept
}

function retried(
  stored: Buffer,
  topic: string,
  properties: Map<string, string>,
  reconsumeTimes: number,
  storeHost: Buffer
): MessageInput {
  const message = copyForTopic(stored, topic, 0, storeHost)
  const encoded = encodeProperties(properties)
  return {
    ...message,
    sysFlag: hostBits(message.sysFlag, storeHost, storeHost),
    bornHost: storeHost,
    reconsumeTimes,
    preparedTransactionOffset: 0,
    // The original properties fit before: drop the additions rather than the message.
    properties: encoded.length <= PROPERTIES_BYTES_MAX ? encoded : message.properties
  }
}

/**
 * Returns a message of a retry topic as a pop delivers it: under its original topic, with its
 * receipt handle.
 */
export function underOwnTopic(
  stored: Buffer,
  topic: string,
  handle: Omit<PopHandle, 'offset'>,
  offset: number = getQueueOffset(stored, 0)
): Buffer {
  const message = decodeStoredMessage(stored)
  const properties = new Map(message.properties)
  const popCk = encodePopHandle({ ...handle, offset })
  let encoded = encodeProperties(properties.set(MessageProperty.POP_CK, popCk))
  // If the handle does not fit, the message can be read but not acknowledged.
  if (encoded.length > PROPERTIES_BYTES_MAX) encoded = encodeProperties(message.properties)
  return rewritten({ ...message, topic, queueId: handle.queueId, queueOffset: offset }, encoded)
}

/** Returns a stored message under another topic. */
export function underTopic(stored: Buffer, topic: string): Buffer {
  const message = decodeStoredMessage(stored)
  return rewritten({ ...message, topic }, encodeProperties(message.properties))
}

function rewritten(message: StoredMessage, properties: Buffer): Buffer {
  const fields = {
    topicBytes: Buffer.from(message.topic),
    queueId: message.queueId,
    flag: message.flag,
    queueOffset: message.queueOffset,
    sysFlag: message.sysFlag,
    bornTimestamp: message.bornTimestamp,
    bornHost: encodeHost(message.bornHost.address, message.bornHost.port),
    storeTimestamp: message.storeTimestamp,
    storeHost: encodeHost(message.storeHost.address, message.storeHost.port),
    reconsumeTimes: message.reconsumeTimes,
    preparedTransactionOffset: message.preparedTransactionOffset,
    body: message.body,
    properties
  }
  const bytes = Buffer.allocUnsafe(storedMessageSize(fields))
  writeStoredMessage(bytes, 0, fields)
  putPhysicalOffset(bytes, 0, message.physicalOffset)
  return bytes
}
