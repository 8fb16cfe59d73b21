/**
 * The store's own records in the state database. A key starts with a letter for its kind, so each
 * kind is a range of keys. The other letters belong to tables (`Table.records`).
 *
 *   M                                 {appliedIndex, syncedIndex, …} (metaRecord.ts)
 *   Q topic 00 u32 queueId            i64 min · i64 max · i64 synced · u32 crc of max
 *                                     · u32 crc of synced · i64 checked from [· i64 lacks from]
 *   C topic 00 u32 queueId u48 unit   u32 crc of a block (queueChecks.ts), read with its block
 *   R u48 sequence                    a run of the key index
 *   X                                 progress of the scrubber
 *   E                                 i64 entry up to which the key index is saved
 *   F                                 i64 position before which queues and keys are not built
 *   x                                 the state is a copy that no comparison has confirmed yet
 */
import { getInt64, getUint32, putInt32, putInt64 } from '../../protocol/index.ts'
import type { KeyValueChange } from './keyValueStore.ts'

export const RecordKind = {
  meta: 'M',
  queue: 'Q',
  queueBlock: 'C',
  run: 'R',
  scrub: 'X',
  keysSaved: 'E',
  unindexed: 'F',
  copied: 'x'
} as const

/** Returns the key range of a kind of record. */
export function kindRange(kind: string): { from: Buffer; to: Buffer } {
  const code = kind.charCodeAt(0)
  return { from: Buffer.from([code]), to: Buffer.from([code + 1]) }
}

/** The only record of kind X. */
export interface ScrubRecord {
  phase: 'waiting' | 'log' | 'queues' | 'keys'
  /** Next entry to verify. */
  nextIndex: number
  /** The files of moved messages before this position are verified. Default 0. */
  nextMoved?: number
  roundStartedMs: number
  lastRoundMs: number
  bytes: number
  damaged: number
}

export interface QueueRecord {
  topic: string
  queueId: number
  minOffset: number
  maxOffset: number
  syncedOffset: number
  /** CRCs of the last block up to `maxOffset`, and up to `syncedOffset`. */
  maxCrc: number
  syncedCrc: number
  checkedFrom: number
  /** See `ConsumeQueue`. Absent: -1. */
  lacksFrom?: number
}

const QUEUE_BYTES = 40

export function queueKey(topic: string, queueId: number): Buffer {
  const name = Buffer.from(`${RecordKind.queue}${topic}\0....`)
  putInt32(name, name.length - 4, queueId)
  return name
}

export function encodeQueue(queue: QueueRecord): KeyValueChange {
  const { lacksFrom = -1 } = queue
  const value = Buffer.alloc(lacksFrom < 0 ? QUEUE_BYTES : QUEUE_BYTES + 8)
  if (lacksFrom >= 0) putInt64(value, QUEUE_BYTES, lacksFrom)
  putInt64(value, 0, queue.minOffset)
  putInt64(value, 8, queue.maxOffset)
  putInt64(value, 16, queue.syncedOffset)
  putInt32(value, 24, queue.maxCrc)
  putInt32(value, 28, queue.syncedCrc)
  putInt64(value, 32, queue.checkedFrom)
  return { key: queueKey(queue.topic, queue.queueId), value }
}

export function decodeQueue(key: Buffer, value: Buffer): QueueRecord {
  return {
    topic: key.toString('utf8', 1, key.length - 5),
    queueId: getUint32(key, key.length - 4),
    minOffset: getInt64(value, 0),
    maxOffset: getInt64(value, 8),
    syncedOffset: getInt64(value, 16),
    maxCrc: getUint32(value, 24),
    syncedCrc: getUint32(value, 28),
    checkedFrom: getInt64(value, 32),
    ...(value.length > QUEUE_BYTES ? { lacksFrom: getInt64(value, QUEUE_BYTES) } : {})
  }
}

/** Returns the only record of its kind, which holds a number. */
export function encodeNumber(kind: 'keysSaved' | 'unindexed', number: number): KeyValueChange {
  const value = Buffer.alloc(8)
  putInt64(value, 0, number)
  return { key: Buffer.from(RecordKind[kind]), value }
}
