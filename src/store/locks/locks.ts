/** Queue locks of consumer groups, as in RocketMQ's `RebalanceLockManager`. */
import type { QueueRef } from '../state/types.ts'

/** Locks expire after this time without a renewal. */
export const LOCK_LIVE_MS = 60_000

export interface QueueLock {
  clientId: string
  /** Entry time of the last grant or renewal. */
  timeMs: number
}

export class LockTable {
  /** group → queue (`topic@queueId`) → lock. */
  readonly byGroup: Map<string, Map<string, QueueLock>>

  constructor(byGroup = new Map<string, Map<string, QueueLock>>()) {
    this.byGroup = byGroup
  }

  /** See `StoreTables.lockOwner`. */
  owner(group: string, queue: QueueRef, atMs: number): string | null {
    const lock = this.byGroup.get(group)?.get(queueKey(queue))
    return lock === undefined || isExpired(lock, atMs) ? null : lock.clientId
  }

  /** Whether the group holds the lock of any queue. */
  isHeld(group: string, atMs: number): boolean {
    for (const lock of this.byGroup.get(group)?.values() ?? [])
      if (!isExpired(lock, atMs)) return true
    return false
  }

  /** Locks or renews the queues that no other client holds, and returns them. */
  lock(group: string, clientId: string, queues: readonly QueueRef[], timeMs: number): QueueRef[] {
    const locks = this.byGroup.get(group) ?? new Map<string, QueueLock>()
    // Locks of abandoned queues would stay forever otherwise. A group's lock table is small.
    for (const [key, lock] of locks) if (isExpired(lock, timeMs)) locks.delete(key)
    const granted: QueueRef[] = []
    for (const queue of queues) {
      const key = queueKey(queue)
      const lock = locks.get(key)
      if (lock !== undefined && lock.clientId !== clientId) continue
      locks.set(key, { clientId, timeMs })
      granted.push(queue)
    }
    this.#keep(group, locks)
    return granted
  }

  /** Returns whether the client held any of the locks. */
  unlock(group: string, clientId: string, queues: readonly QueueRef[]): boolean {
    const locks = this.byGroup.get(group)
    if (locks === undefined) return false
    let any = false
    for (const queue of queues) {
      const key = queueKey(queue)
      if (locks.get(key)?.clientId !== clientId) continue
      locks.delete(key)
      any = true
    }
    if (any) this.#keep(group, locks)
    return any
  }

  #keep(group: string, locks: Map<string, QueueLock>): void {
    if (locks.size === 0) this.byGroup.delete(group)
    else this.byGroup.set(group, locks)
  }
}

function queueKey(queue: QueueRef): string {
  return `${queue.topic}@${queue.queueId}`
}

function isExpired(lock: QueueLock, atMs: number): boolean {
  return atMs - lock.timeMs > LOCK_LIVE_MS
}
