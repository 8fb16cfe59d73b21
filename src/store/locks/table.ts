/** Queue locks in the log. Record: L group → JSON, [queue, clientId, timeMs] for each lock. */
import type { QuotaUsage, QuotaUsageView } from '../state/quotaUsage.ts'
import { type RecordCodec, RecordMap } from '../state/recordMap.ts'
import { command, type Dispatcher, type EntryInfo, type Table } from '../state/table.ts'
import type { CommandResult, QueueRef } from '../state/types.ts'
import { LOCK_LIVE_MS, LockTable, type QueueLock } from './locks.ts'

const RECORD = 'L'
const LOCK_BYTES = 230

/** Returns the memory of a lock. */
export function bytesOfLock(topic: string, clientId: string): number {
  return LOCK_BYTES + topic.length + 2 * clientId.length
}

function bytesOf(locks: Map<string, QueueLock>): number {
  let bytes = LOCK_BYTES
  for (const [queue, { clientId }] of locks) bytes += bytesOfLock(queue, clientId)
  return bytes
}

export interface LocksView {
  /** Memory by group, including expired locks. */
  readonly lockBytes: QuotaUsageView & Pick<QuotaUsage, 'owners'>
  /** Returns the client that holds the queue's lock at log time `atMs`, null if there is none. */
  lockOwner(group: string, queue: QueueRef, atMs: number): string | null
  /** Returns whether the group holds the lock of any queue. */
  hasLocks(group: string, atMs: number): boolean
}

export interface Own {
  readonly locks: LockTable
  readonly lockRecords: RecordMap<Map<string, QueueLock>>
}

export interface LockRequest {
  group: string
  clientId: string
  queues: readonly QueueRef[]
}

const codec: RecordCodec<Map<string, QueueLock>> = {
  encode: locks =>
    Buffer.from(JSON.stringify([...locks].map(([key, lock]) => [key, lock.clientId, lock.timeMs]))),
  decode(bytes) {
    const plain = JSON.parse(bytes.toString('utf8')) as [string, string, number][]
    return new Map(plain.map(([key, clientId, timeMs]) => [key, { clientId, timeMs }]))
  }
}

function lock(
  tables: Own & Dispatcher,
  { group, clientId, queues }: LockRequest,
  { timeMs }: EntryInfo
): CommandResult {
  // Any other kind of ordered delivery must have been idle for the lifetime of a lock.
  const free = queues.filter(
    ({ topic }) => !tables.notify('isDelivering', topic, group, timeMs - LOCK_LIVE_MS)
  )
  const granted = tables.locks.lock(group, clientId, free, timeMs)
  for (const { topic } of granted) tables.notify('progressReplaced', topic, group)
  tables.lockRecords.touch(group)
  return { changed: granted.length > 0, granted }
}

function unlock({ locks, lockRecords }: Own, { group, clientId, queues }: LockRequest): boolean {
  if (!locks.unlock(group, clientId, queues)) return false
  lockRecords.touch(group)
  return true
}

export const lockTable = {
  create(): Own {
    const lockRecords = new RecordMap(RECORD, codec, { bytesOf })
    return { locks: new LockTable(lockRecords.entries), lockRecords }
  },
  view: ({ locks, lockRecords }): LocksView => ({
    lockBytes: lockRecords.bytes,
    lockOwner: (group, queue, atMs) => locks.owner(group, queue, atMs),
    hasLocks: (group, atMs) => locks.isHeld(group, atMs)
  }),
  commands: {
    /** Locks queues that are free, already the client's, or expired. The result lists them. */
    lockQueues: command({ number: 9, apply: lock }),
    /** Unlocks the queues that the client owns. */
    unlockQueues: command({ number: 10, apply: unlock })
  },
  records: { [RECORD]: { load: ({ lockRecords }, key, value) => lockRecords.load(key, value) } },
  unsaved: ({ lockRecords }) => lockRecords.changes,
  save: ({ lockRecords }, into) => lockRecords.save(into),
  groupDeleted: ({ lockRecords }, group) => void lockRecords.delete(group)
} satisfies Table<Own & Dispatcher>
