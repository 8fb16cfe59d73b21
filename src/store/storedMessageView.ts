/**
 * Reads a stored message in place, without decoding it, for apply, pull and retention. One object
 * is refilled for each message, so nothing is allocated. Layout: protocol/storedMessageBytes.ts.
 */
import {
  ByteRange,
  DataViewCache,
  findProperty,
  getInt32,
  getInt64,
  getMagic,
  getStoreTimestamp,
  MAGIC_AT,
  MAGIC_V1,
  MAGIC_V2,
  MessageProperty,
  PHYSICAL_OFFSET_AT,
  putInt64,
  QUEUE_ID_AT,
  QUEUE_OFFSET_AT,
  STORED_MESSAGE_FIXED_BYTES,
  SYS_FLAG_AT,
  setInt64,
  storeHostBytes,
  storeTimestampAt,
  viewInt64
} from '../protocol/index.ts'

const PREPARED = 0x4
const ROLLBACK = 0xc
const NAME_END = 0x01
/** Follows each property. */
export const PAIR_END = 0x02

/** Length of the message prefix that contains the store time. */
export const STORE_TIME_PREFIX_BYTES = 76
/** Half messages and rolled-back messages are in the log, but not in any consume queue. */
export function belongsToQueue(sysFlag: number): boolean {
  const transaction = sysFlag & ROLLBACK
  return transaction !== PREPARED && transaction !== ROLLBACK
}

/**
 * Fills in the fields that the leader knows when the entry gets its position. Returns the message's
 * size.
 */
export function stampMessage(
  view: DataView,
  at: number,
  physicalOffset: number,
  storeTimestamp: number
): number {
  setInt64(view, at + PHYSICAL_OFFSET_AT, physicalOffset)
  setInt64(view, at + storeTimestampAt(view.getInt32(at + SYS_FLAG_AT)), storeTimestamp)
  return view.getUint32(at)
}

/**
 * Fills in the positions of `count` messages copied from another log, which keep their store times.
 * `position` is the log position of the first, which starts at `at`. Returns the last store time.
 */
export function stampCopies(
  bytes: Uint8Array,
  at: number,
  count: number,
  position: number
): number {
  let storeMs = 0
  let end = at
  for (let i = 0; i < count; i++) {
    putInt64(bytes, end + PHYSICAL_OFFSET_AT, position + end - at)
    storeMs = getStoreTimestamp(bytes, end)
    end += getInt32(bytes, end)
  }
  return storeMs
}

/** Whether a complete message begins at `at` and has `physicalOffset` as its position. */
export function isMessageAt(bytes: Uint8Array, at: number, physicalOffset: number): boolean {
  if (at + STORED_MESSAGE_FIXED_BYTES > bytes.length) return false
  const magic = getMagic(bytes, at)
  return (
    (magic === MAGIC_V1 || magic === MAGIC_V2) &&
    getInt64(bytes, at + PHYSICAL_OFFSET_AT) === physicalOffset
  )
}

/**
 * Returns the queue offset of the first message in the chunk that does not belong to the queue at
 * that offset; -1 if all do.
 */
export function firstMismatch(
  chunk: Uint8Array,
  queue: { readonly topic: string; readonly queueId: number },
  firstOffset: number
): number {
  const message = new StoredMessageView()
  const topic = Buffer.from(queue.topic)
  let offset = firstOffset
  for (let at = 0; at < chunk.length; at += message.size) {
    if (message.read(chunk, at, chunk.length) !== null) return offset
    if (message.queueId !== queue.queueId || message.queueOffset !== offset) return offset
    if (topic.compare(chunk, message.topicStart, message.topicEnd) !== 0) return offset
    offset += 1
  }
  return -1
}

/** Reused, because consecutive messages share their buffer. */
const entries = new DataViewCache()

export class StoredMessageView {
  bytes: Uint8Array = new Uint8Array(0)
  at = 0
  size = 0
  queueId = 0
  queueOffset = 0
  physicalOffset = 0
  sysFlag = 0
  storeTimestamp = 0
  topicStart = 0
  topicEnd = 0
  propertiesStart = 0
  propertiesEnd = 0
  /** Ranges of property values. Start equals end if the property is missing. */
  tagsStart = 0
  tagsEnd = 0
  keysStart = 0
  keysEnd = 0
  uniqueKeyStart = 0
  uniqueKeyEnd = 0
  lightNamesStart = 0
  lightNamesEnd = 0
  lightOffsetsStart = 0
  lightOffsetsEnd = 0

  /**
   * Reads the message at `at`. `end` is the end of the entry's body, or of the buffer. Returns null
   * if it is valid, or else the reason.
   */
  read(bytes: Uint8Array, at: number, end: number): string | null {
    if (end - at < STORED_MESSAGE_FIXED_BYTES)
      return `${end - at} bytes are left, no message is that short`
    const view = entries.of(bytes)
    const size = view.getUint32(at)
    const magic = view.getUint32(at + MAGIC_AT)
    if (magic !== MAGIC_V1 && magic !== MAGIC_V2) return `unknown magic ${magic}`
    if (size < STORED_MESSAGE_FIXED_BYTES || size > end - at)
      return `size ${size}, ${end - at} are left`
    const sysFlag = view.getInt32(at + SYS_FLAG_AT)
    const storeTimeAt = at + storeTimestampAt(sysFlag)
    // After the store time and host come the number of retries and the half message's position.
    const bodyLengthAt = storeTimeAt + 8 + storeHostBytes(sysFlag) + 12
    const messageEnd = at + size
    let next = bodyLengthAt + 4
    if (next <= messageEnd) next += view.getUint32(bodyLengthAt)
    if (next + 3 > messageEnd) return 'the body runs past the end'
    const topicBytes = magic === MAGIC_V1 ? bytes[next++]! : (bytes[next++]! << 8) | bytes[next++]!
    const topicStart = next
    next += topicBytes
    if (next + 2 > messageEnd) return 'the topic runs past the end'
    const propertiesBytes = view.getUint16(next)
    next += 2
    if (next + propertiesBytes !== messageEnd) return 'the properties do not end with the message'
    this.bytes = bytes
    this.at = at
    this.size = size
    this.queueId = view.getInt32(at + QUEUE_ID_AT)
    this.queueOffset = viewInt64(view, at + QUEUE_OFFSET_AT)
    this.physicalOffset = viewInt64(view, at + PHYSICAL_OFFSET_AT)
    this.sysFlag = sysFlag
    this.storeTimestamp = viewInt64(view, storeTimeAt)
    this.topicStart = topicStart
    this.topicEnd = topicStart + topicBytes
    this.propertiesStart = next
    this.propertiesEnd = messageEnd
    return null
  }

  /**
   * Finds TAGS, KEYS, UNIQ_KEY, and the names and offsets of light message queues in one pass. The
   * last of duplicate names wins. An empty KEYS is treated as missing, as in `findProperty`.
   */
  scanProperties(): void {
    const { bytes, propertiesEnd: end } = this
    this.tagsStart = this.tagsEnd = 0
    this.keysStart = this.keysEnd = 0
    this.uniqueKeyStart = this.uniqueKeyEnd = 0
    this.lightNamesStart = this.lightNamesEnd = 0
    this.lightOffsetsStart = this.lightOffsetsEnd = 0
    const view = entries.of(bytes)
    for (let at = this.propertiesStart; at < end; at++) {
      // Four bytes are the length of the shortest name of interest, the fifth is the separator.
      const name = at + 5 <= end ? view.getInt32(at) : 0
      const start = at
      while (at + 4 <= end && !hasPairEnd(view.getInt32(at))) at += 4
      while (at < end && bytes[at] !== PAIR_END) at++
      if (name === TAGS && bytes[start + 4] === NAME_END) {
        this.tagsStart = start + 5
        this.tagsEnd = at
      } else if (name === KEYS && bytes[start + 4] === NAME_END && at > start + 5) {
        this.keysStart = start + 5
        this.keysEnd = at
      } else if (name === UNIQ && isUniqueKey(view, start, at)) {
        this.uniqueKeyStart = start + 9
        this.uniqueKeyEnd = at
      } else if (name === INNE) this.#scanInnerProperty(view, start, at)
    }
  }

  #scanInnerProperty(view: DataView, start: number, end: number): void {
    if (isNamed(view, start, end, DISPATCH)) {
      this.lightNamesStart = start + 4 * DISPATCH.length + 1
      this.lightNamesEnd = end
    } else if (isNamed(view, start, end, DISPATCH_OFFSETS)) {
      this.lightOffsetsStart = start + 4 * DISPATCH_OFFSETS.length + 1
      this.lightOffsetsEnd = end
    }
  }
}

const TAGS = 0x54414753
const KEYS = 0x4b455953
const UNIQ = 0x554e4951
const _KEY = 0x5f4b4559
const INNE = 0x494e4e45
const DISPATCH = wordsOf(MessageProperty.INNER_MULTI_DISPATCH)
const DISPATCH_OFFSETS = wordsOf(MessageProperty.INNER_MULTI_QUEUE_OFFSET)

/** Returns a name of 4, 8, 12 … characters as 32-bit integers: comparing them takes less time. */
function wordsOf(name: string): readonly number[] {
  const bytes = Buffer.from(name)
  return Array.from({ length: bytes.length / 4 }, (_, i) => bytes.readInt32BE(4 * i))
}

/** Whether the pair has this name and a value. */
function isNamed(view: DataView, start: number, end: number, name: readonly number[]): boolean {
  const separatorAt = start + 4 * name.length
  if (separatorAt + 1 >= end || view.getUint8(separatorAt) !== NAME_END) return false
  for (let i = 0; i < name.length; i++) if (view.getInt32(start + 4 * i) !== name[i]) return false
  return true
}

/** Whether one of the four bytes is PAIR_END. */
function hasPairEnd(word: number): boolean {
  const zeroed = word ^ 0x02020202
  return ((zeroed - 0x01010101) & ~zeroed & 0x80808080) !== 0
}

/**
 * Whether the pair that begins with UNIQ is UNIQ_KEY, separator included. The pair ends at `end`.
 */
function isUniqueKey(view: DataView, at: number, end: number): boolean {
  return at + 9 <= end && view.getInt32(at + 4) === _KEY && view.getUint8(at + 8) === NAME_END
}

/** Returns the value of a property, or null if the message does not have it. */
export function propertyOf(
  { bytes, propertiesStart, propertiesEnd }: StoredMessageView,
  name: Buffer,
  encoding: BufferEncoding = 'utf8'
): string | null {
  const value = new ByteRange()
  if (!findProperty(bytes, propertiesStart, propertiesEnd, name, value)) return null
  const { buffer, byteOffset } = bytes
  return Buffer.from(buffer, byteOffset + value.start, value.end - value.start).toString(encoding)
}

/**
 * The topic of marker records, which are in no queue: only the key index finds them. The colon
 * keeps clients from sending to it.
 */
export const MARKERS_TOPIC = 'ledgermq:notes'
const MARKERS_TOPIC_BYTES = Buffer.from(MARKERS_TOPIC)

/** Returns whether the topic from `start` to `end` is that of marker records. */
export function isMarkersTopic(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
  return MARKERS_TOPIC_BYTES.compare(bytes, start, end) === 0
}
