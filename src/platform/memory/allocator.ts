import { addToCount } from '../collections/addToCount.ts'
import { getOrInsert } from '../collections/getOrInsert.ts'
import type { FairSemaphore } from '../time/fairSemaphore.ts'

type Share = FairSemaphore & { readonly trackedBytes: number }

/** Maximum number of requests of one connection that wait in a pool, if they have a timeout. */
const WAITING_MAX = 4_096

/** An operation that can do with less takes at most this fraction of its owner's room. */
export const FAIR_FRACTION = 1 / 16

/** Work that holds its memory for the same reason. A stalled pool does not block the others. */
export interface MemoryPool {
  /** Fraction of the share that it leaves free for other pools, from 0 to 1. */
  readonly headroom: number
  /** Bytes from which a connection gets no more. */
  readonly connectionBytesMax: number
  /** A connection's other allocations count so many times against its room. Default 1. */
  readonly connectionWeight?: number
  /** Whether memory that the share only tracks is unavailable to it too. */
  readonly countsTracked?: boolean
}

export interface MemoryOwner {
  /** Compared by identity. A server's own work may use any object. */
  readonly connection: object
  /** '' if there is none. */
  readonly account: string
}

export interface Allocation {
  readonly pool: MemoryPool
  readonly owner: MemoryOwner
  bytes: number
  /** Whether its wait is no reason to close a stalled connection. */
  readonly toleratesStalls?: boolean
}

class PoolState {
  /** Bytes by connection, and by account. */
  readonly held = new Map<object | string, number>()
  /** Waiting allocations and their callbacks by connection, in round-robin order. */
  readonly waiting = new Map<object, Map<Allocation, () => void>>()
  overdraft: Allocation | null = null
}

/**
 * Allocates the bytes of a share. An account may hold as much as then remains free, and a
 * connection as much as then remains for its account, so stalled large allocations leave space for
 * smaller ones. Those could starve the large ones, so each pool also grants one allocation at a
 * time beyond the limit: its overdraft.
 */
export class MemoryAllocator {
  readonly #share: Share
  readonly #pools = new Map<MemoryPool, PoolState>()

  constructor(share: Share) {
    this.#share = share
  }

  /** Bytes that are allocated without permits. */
  get overdraftBytes(): number {
    let bytes = 0
    for (const { overdraft } of this.#pools.values()) bytes += overdraft?.bytes ?? 0
    return bytes
  }

  tryAllocate(allocation: Allocation): boolean {
    const { pool, owner, bytes } = allocation
    const state = this.#stateOf(pool)
    if ((state.held.get(owner.connection) ?? 0) >= pool.connectionBytesMax) return false
    if (2 * bytes > this.#roomOf(owner, pool, pool, 0)) {
      if (state.overdraft !== null) return false
      state.overdraft = allocation
    }
    this.#count(allocation, bytes)
    return true
  }

  /** Adds bytes if the headroom of `pool` allows it. The allocation stays in its own pool. */
  tryGrow(allocation: Allocation, bytes: number, pool: MemoryPool): boolean {
    const { overdraft, held } = this.#stateOf(allocation.pool)
    const otherBytes = held.get(allocation.owner.connection)! - allocation.bytes
    if (overdraft === allocation || otherBytes >= pool.connectionBytesMax) return false
    if (2 * bytes > this.#roomOf(allocation.owner, allocation.pool, pool, allocation.bytes))
      return false
    allocation.bytes += bytes
    this.#count(allocation, bytes)
    return true
  }

  /** Returns whether so many requests of its connection wait that it should fail instead. */
  isCongested({ pool, owner }: Allocation): boolean {
    return (this.#stateOf(pool).waiting.get(owner.connection)?.size ?? 0) >= WAITING_MAX
  }

  /** Returns whether another connection waits in the pool, although it holds nothing of it. */
  isContended(pool: MemoryPool, connection: object): boolean {
    const { waiting, held } = this.#stateOf(pool)
    for (const [other, queue] of waiting)
      if (other !== connection && !held.has(other) && !queue.keys().next().value!.toleratesStalls)
        return true
    return false
  }

  /** Returns a size that leaves room for the next owners, however many take as much. */
  fairBytes(pool: MemoryPool, owner: MemoryOwner, grantedBytes: number): number {
    return Math.floor(this.#roomOf(owner, pool, pool, grantedBytes) * FAIR_FRACTION)
  }

  /** Calls back when the bytes are allocated. `onGranted` must not call the allocator. */
  enqueue(allocation: Allocation, onGranted: () => void): void {
    const { waiting } = this.#stateOf(allocation.pool)
    getOrInsert(waiting, allocation.owner.connection, () => new Map()).set(allocation, onGranted)
  }

  /** Removes an allocation that waits. */
  cancel(allocation: Allocation): void {
    const { waiting } = this.#stateOf(allocation.pool)
    const queue = waiting.get(allocation.owner.connection)
    if (queue?.delete(allocation) && queue.size === 0) waiting.delete(allocation.owner.connection)
  }

  free(allocation: Allocation): void {
    const state = this.#stateOf(allocation.pool)
    this.#count(allocation, -allocation.bytes)
    if (state.overdraft === allocation) state.overdraft = null
    for (const each of this.#pools.values()) if (each.waiting.size > 0) this.#grant(each)
  }

  #grant({ waiting }: PoolState): void {
    // A connection that is added again comes last, in this loop too.
    for (const [connection, queue] of waiting) {
      const allocation = queue.keys().next().value!
      if (!this.tryAllocate(allocation)) continue
      queue.get(allocation)!()
      queue.delete(allocation)
      waiting.delete(connection)
      if (queue.size > 0) waiting.set(connection, queue)
    }
  }

  /** Returns the free bytes of a pool, less those that the account and the connection hold. */
  #roomOf(
    { account, connection }: MemoryOwner,
    pool: MemoryPool,
    limiting: MemoryPool,
    grantedBytes: number
  ): number {
    const { available, permits } = this.#share
    const { held } = this.#stateOf(pool)
    const otherBytes = Math.max(0, (held.get(connection) ?? 0) - grantedBytes)
    const own = grantedBytes + otherBytes * (pool.connectionWeight ?? 1)
    const ofAccount = held.get(account) ?? 0
    const freeBytes = pool.countsTracked ? available - this.#share.trackedBytes : available
    return freeBytes - permits * limiting.headroom - ofAccount - own
  }

  #count(allocation: Allocation, bytes: number): void {
    const { held, overdraft } = this.#stateOf(allocation.pool)
    const { connection, account } = allocation.owner
    addToCount(held, connection, bytes)
    if (account !== '') addToCount(held, account, bytes)
    if (overdraft === allocation) return
    if (bytes > 0) this.#share.forceAcquire(bytes)
    else this.#share.release(-bytes)
  }

  #stateOf(pool: MemoryPool): PoolState {
    return getOrInsert(this.#pools, pool, newState)
  }
}

function newState(): PoolState {
  return new PoolState()
}
