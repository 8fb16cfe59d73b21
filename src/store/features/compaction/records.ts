/**
 * Records of compacted topics in the state database. Startup reads only those of kind c.
 *
 *   c id                           {topic, keys, bytes}; topic is null once it was deleted
 *   k id 'k' u16 queueId · key     the key's last message
 *   k id 'p' i64 position          any value: the log contains a last message here
 *   k id 'o' u16 queueId · i64 offset   a last message that was relocated
 *
 * `id` (u48) is new for each topic, even if its name was used before. A last message is i64 offset
 * · i64 position · u32 size · i32 hash of the tag · u8 0 for a value, 1 for a copy, 2 for a
 * tombstone that is not a copy.
 */
import { hash } from 'node:crypto'
import { getInt32, getInt64, putInt32, putInt64, putUint48 } from '../../../protocol/index.ts'

export const COMPACTED_TOPIC_RECORD = 'c'
export const COMPACTED_KEY_RECORD = 'k'

const ID_BYTES = 6
/** Start of the name in a `nameKey`. */
export const NAME_AT = 1 + ID_BYTES + 1
export const LAST_BYTES = 25
/** Longer keys are stored as their SHA-256, so that the record size is bounded. */
const PLAIN_KEY_BYTES_MAX = 64

/** The last message of a key: its value, or a tombstone. */
export interface LastMessage {
  /** Offset in its queue, which never changes. */
  readonly offset: number
  /** Log position and size of the message, or of its newest copy. */
  readonly position: number
  readonly size: number
  readonly tags: number
  readonly isCopy: boolean
  /** False for a tombstone that is not a copy: like any message that expires, it uses no quota. */
  readonly usesQuota: boolean
}

/** Returns the name of a key in its queue. The key is in `bytes`. */
export function keyName(queueId: number, bytes: Uint8Array, start: number, end: number): Buffer {
  const isLong = end - start > PLAIN_KEY_BYTES_MAX
  const digest = isLong ? hash('sha256', bytes.subarray(start, end), 'base64') : null
  const name = Buffer.allocUnsafe(3 + (digest?.length ?? end - start))
  name.writeUInt16BE(queueId)
  name[2] = isLong ? 1 : 0
  if (digest !== null) name.write(digest, 3)
  else for (let at = start; at < end; at++) name[3 + at - start] = bytes[at]!
  return name
}

export function queueIdOf(name: Buffer): number {
  return name.readUInt16BE()
}

export function topicKey(id: number): Buffer {
  return keyOf(COMPACTED_TOPIC_RECORD, id, 0)
}

export function idOf(key: Buffer): number {
  return key.readUIntBE(1, ID_BYTES)
}

/** Returns the lowest key of the topic's records of kind k. */
export function firstKey(id: number): Buffer {
  return keyOf(COMPACTED_KEY_RECORD, id, 0)
}

export function nameKey(id: number, name: Buffer): Buffer {
  const key = partKey(id, 'k', name.length)
  key.set(name, key.length - name.length)
  return key
}

export function positionKey(id: number, position: number): Buffer {
  const key = partKey(id, 'p', 8)
  putInt64(key, key.length - 8, position)
  return key
}

export function positionIn(key: Buffer): number {
  return getInt64(key, key.length - 8)
}

export function offsetKey(id: number, queueId: number, offset: number): Buffer {
  const key = partKey(id, 'o', 10)
  key.writeUInt16BE(queueId, key.length - 10)
  putInt64(key, key.length - 8, offset)
  return key
}

/** Encodes `last` at the start of `value`, and returns `value`. */
export function encodeLast(last: LastMessage, value: Buffer): Buffer {
  const { offset, position, size, tags, isCopy, usesQuota } = last
  putInt64(value, 0, offset)
  putInt64(value, 8, position)
  putInt32(value, 16, size)
  putInt32(value, 20, tags)
  value[24] = isCopy ? 1 : usesQuota ? 0 : 2
  return value
}

export function decodeLast(value: Buffer): LastMessage {
  return {
    offset: getInt64(value, 0),
    position: getInt64(value, 8),
    size: getInt32(value, 16),
    tags: getInt32(value, 20),
    isCopy: value[24] === 1,
    usesQuota: value[24] !== 2
  }
}

function partKey(id: number, part: string, restBytes: number): Buffer {
  const key = keyOf(COMPACTED_KEY_RECORD, id, 1 + restBytes)
  key[1 + ID_BYTES] = part.charCodeAt(0)
  return key
}

function keyOf(kind: string, id: number, restBytes: number): Buffer {
  const key = Buffer.allocUnsafe(1 + ID_BYTES + restBytes)
  key[0] = kind.charCodeAt(0)
  putUint48(key, 1, id)
  return key
}
