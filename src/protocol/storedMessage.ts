import { crc32 } from 'node:zlib'
import { DataViewCache, getInt32, getInt64, putBytes, setInt64 } from './bytes.ts'
import { ProtocolError } from './errors.ts'
import { decodeHost, type Host } from './hosts.ts'
import { names } from './hot/names.ts'
import {
  ByteRange,
  decodeProperties,
  internedProperty,
  PROPERTIES_BYTES_MAX
} from './messages/properties.ts'
import { MessageSysFlag } from './messages/sysFlags.ts'
import {
  BORN_HOST_AT,
  BORN_TIMESTAMP_AT,
  bornHostBytes,
  getBodyCrc,
  getBodyRange,
  getBornTimestamp,
  getFlag,
  getMagic,
  getPhysicalOffset,
  getPropertiesRange,
  getQueueId,
  getQueueOffset,
  getSysFlag,
  getTopicRange,
  getTotalSize,
  isStoredMessage,
  MAGIC_V1,
  MAGIC_V2,
  reconsumeTimesAt,
  STORED_MESSAGE_FIXED_BYTES,
  storeHostAt,
  storeHostBytes,
  storeTimestampAt,
  TOPIC_BYTES_MAX
} from './storedMessageBytes.ts'

/** A stored message, decoded; layout in storedMessageBytes.ts. */
export interface StoredMessage {
  totalSize: number
  /** MAGIC_V1 or MAGIC_V2. */
  magic: number
  bodyCrc: number
  queueId: number
  flag: number
  queueOffset: number
  physicalOffset: number
  sysFlag: number
  bornTimestamp: number
  bornHost: Host
  storeTimestamp: number
  storeHost: Host
  reconsumeTimes: number
  preparedTransactionOffset: number
  /** View of the body as stored, which is compressed if sysFlag indicates it. */
  body: Buffer
  topic: string
  properties: Map<string, string>
}

const [body, topic, properties] = [new ByteRange(), new ByteRange(), new ByteRange()]

/** Decodes the message at `at`. Throws ProtocolError LMQ_BAD_BODY if there is none. */
export function decodeStoredMessage(bytes: Buffer, at = 0, end = bytes.length): StoredMessage {
  if (!isStoredMessage(bytes, at, end))
    throw new ProtocolError('LMQ_BAD_BODY', `incomplete stored message at byte ${at} of ${end}`)
  const sysFlag = getSysFlag(bytes, at)
  const reconsumeAt = at + reconsumeTimesAt(sysFlag)
  getBodyRange(bytes, at, body)
  getTopicRange(bytes, at, topic)
  getPropertiesRange(bytes, at, properties)
  return {
    totalSize: getTotalSize(bytes, at),
    magic: getMagic(bytes, at),
    bodyCrc: getBodyCrc(bytes, at),
    queueId: getQueueId(bytes, at),
    flag: getFlag(bytes, at),
    queueOffset: getQueueOffset(bytes, at),
    physicalOffset: getPhysicalOffset(bytes, at),
    sysFlag,
    bornTimestamp: getBornTimestamp(bytes, at),
    bornHost: decodeHost(bytes, at + BORN_HOST_AT, bornHostBytes(sysFlag)),
    storeTimestamp: getInt64(bytes, at + storeTimestampAt(sysFlag)),
    storeHost: decodeHost(bytes, at + storeHostAt(sysFlag), storeHostBytes(sysFlag)),
    reconsumeTimes: getInt32(bytes, reconsumeAt),
    preparedTransactionOffset: getInt64(bytes, reconsumeAt + 4),
    body: bytes.subarray(body.start, body.end),
    topic: names.text(bytes, topic.start, topic.end - topic.start),
    properties: decodeProperties(bytes, properties.start, properties.end)
  }
}

/** Returns the topic of the message at `at`, without decoding the rest. */
export function storedTopicOf(bytes: Uint8Array, at = 0): string {
  getTopicRange(bytes, at, topic)
  return names.text(bytes, topic.start, topic.end - topic.start)
}

/** Like `internedProperty`, for the message at `at`. */
export function storedPropertyOf(bytes: Uint8Array, name: Uint8Array, at = 0): string | null {
  getPropertiesRange(bytes, at, properties)
  return internedProperty(bytes, properties.start, properties.end, name)
}

/**
 * Decodes all messages in the response to a pull, query or view. Throws ProtocolError LMQ_BAD_BODY
 * if anything else is between or after them.
 */
export function decodeStoredMessages(bytes: Buffer): StoredMessage[] {
  const messages: StoredMessage[] = []
  for (let at = 0; at < bytes.length; ) {
    const message = decodeStoredMessage(bytes, at)
    messages.push(message)
    at += message.totalSize
  }
  return messages
}

/**
 * Fields of a stored message. Hosts are encoded by `encodeHost`; their length decides the IPv6 bits
 * of sysFlag.
 */
export interface MessageFields {
  topicBytes: Uint8Array
  queueId: number
  flag: number
  queueOffset: number
  sysFlag: number
  bornTimestamp: number
  bornHost: Uint8Array
  storeTimestamp: number
  storeHost: Uint8Array
  reconsumeTimes: number
  preparedTransactionOffset: number
  body: Uint8Array
  properties: Uint8Array
  /** Encoded properties that follow those. */
  moreProperties?: Uint8Array
}

/** Returns the number of bytes that `writeStoredMessage` writes. */
export function storedMessageSize(fields: MessageFields): number {
  return (
    STORED_MESSAGE_FIXED_BYTES -
    16 +
    fields.bornHost.length +
    fields.storeHost.length +
    fields.body.length +
    fields.topicBytes.length +
    (fields.topicBytes.length > TOPIC_BYTES_MAX ? 1 : 0) +
    propertiesBytesOf(fields)
  )
}

function propertiesBytesOf({ properties, moreProperties }: MessageFields): number {
  return properties.length + (moreProperties === undefined ? 0 : moreProperties.length)
}

/** Consecutive messages share a buffer. */
const written = new DataViewCache()

/**
 * Writes a message at `at` and returns its size. The physical offset is 0, to be patched when the
 * position is known. Uses V2 if the topic is longer than 127 bytes, as 5.3 does, else V1. The
 * caller checks lengths: a topic or a property block above 32 767 bytes throws RangeError.
 */
export function writeStoredMessage(target: Uint8Array, at: number, fields: MessageFields): number {
  const propertiesBytes = propertiesBytesOf(fields)
  if (propertiesBytes > PROPERTIES_BYTES_MAX)
    throw new RangeError(`${propertiesBytes} bytes of properties, limit ${PROPERTIES_BYTES_MAX}`)
  const total = storedMessageSize(fields)
  const topicBytes = fields.topicBytes.length
  if (topicBytes > 32_767) throw new RangeError(`a topic of ${topicBytes} bytes, limit 32767`)
  const version2 = topicBytes > TOPIC_BYTES_MAX
  const sysFlag = hostBits(fields.sysFlag, fields.bornHost, fields.storeHost)
  const view = written.of(target)
  view.setInt32(at, total)
  view.setInt32(at + 4, version2 ? MAGIC_V2 : MAGIC_V1)
  view.setInt32(at + 8, bodyCrcOf(fields.body))
  view.setInt32(at + 12, fields.queueId)
  view.setInt32(at + 16, fields.flag)
  setInt64(view, at + 20, fields.queueOffset)
  setInt64(view, at + 28, 0)
  view.setInt32(at + 36, sysFlag)
  setInt64(view, at + BORN_TIMESTAMP_AT, fields.bornTimestamp)
  let to = putBytes(target, at + BORN_HOST_AT, fields.bornHost)
  setInt64(view, to, fields.storeTimestamp)
  to = putBytes(target, to + 8, fields.storeHost)
  view.setInt32(to, fields.reconsumeTimes)
  setInt64(view, to + 4, fields.preparedTransactionOffset)
  view.setInt32(to + 12, fields.body.length)
  target.set(fields.body, to + 16)
  to += 16 + fields.body.length
  if (version2) {
    view.setInt16(to, topicBytes)
    to += 2
  } else target[to++] = topicBytes
  to = putBytes(target, to, fields.topicBytes)
  view.setInt16(to, propertiesBytes)
  target.set(fields.properties, to + 2)
  if (fields.moreProperties !== undefined)
    putBytes(target, to + 2 + fields.properties.length, fields.moreProperties)
  return total
}

/** Computes the CRC-32 of a body as stored: without its top bit. */
export function bodyCrcOf(body: Uint8Array): number {
  return crc32(body) & 0x7fffffff
}

/** Returns `sysFlag` with the IPv6 bits of these hosts. */
export function hostBits(sysFlag: number, bornHost: Uint8Array, storeHost: Uint8Array): number {
  const plain = sysFlag & ~(MessageSysFlag.bornHostV6 | MessageSysFlag.storeHostV6)
  const born = bornHost.length === 20 ? MessageSysFlag.bornHostV6 : 0
  return plain | born | (storeHost.length === 20 ? MessageSysFlag.storeHostV6 : 0)
}
