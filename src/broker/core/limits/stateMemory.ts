import type { Platform } from '../../../platform/index.ts'
import type { RaftStatus } from '../../../raft/index.ts'

/** Reason of a rejection, for clients. */
export const STATE_FULL =
  "the brokers' memory for tables is full: delete what is unused, or give each member more memory"

/** The broker's own topics and groups must fit, however small the budget is. */
const CAPACITY_BYTES_MIN = 4 * 1_048_576
/** Fractions of the capacity up to which tables grow: in general, and for consumers. */
const GROWTH_FRACTION = 0.85
const CONSUMERS_FRACTION = 0.95
/** Fraction that each table may use, even if a smaller member or an older store leaves nothing. */
const GUARANTEED_FRACTION = 0.01
/** Consumers that hold less than this fraction may use the rest of the capacity. */
const SMALL_OWNER_FRACTION = 0.0005
/** A consumer that holds nothing of a table always gets this much, so that it makes progress. */
const FIRST_BYTES = 4_096
/** An owner without an account, and a table, may hold these multiples of what remains free. */
export const OWNER_FACTOR = 7
const TABLE_FACTOR = 15
/** Fraction from which operators are warned. A table's only owner is rejected from 70 %. */
export const NEARLY_FULL_FRACTION = 0.6
/** A table removes unused entries if all take the first fraction, and it takes the second. */
const CROWDED_FRACTION = 0.5
const LARGE_TABLE_FRACTION = 0.05
/** While most is free, this many small requests pass between two measurements. */
const UNMEASURED_MAX = 64
const MEMBERS_CHECK_MS = 1_000

/** A table that needs more memory. */
export interface Claimant {
  readonly bytes: number
  readonly isForConsumers: boolean
  readonly hasAccounts: boolean
  bytesOf(owner: string): number
}

/**
 * Decides whether the tables of the share `state` may grow (docs/operating/memory.md). Each member
 * holds the replicated ones, and may become the leader, so the smallest member decides.
 */
export class StateMemory {
  readonly #platform: Pick<Platform, 'clock' | 'memory'>
  readonly #peers: () => readonly Pick<RaftStatus['peers'][number], 'stateBytes'>[]
  #capacityBytes = 0
  #checkDueMs = Number.NEGATIVE_INFINITY
  #unmeasured = 0

  constructor(
    platform: Pick<Platform, 'clock' | 'memory'>,
    peers: () => readonly Pick<RaftStatus['peers'][number], 'stateBytes'>[]
  ) {
    this.#platform = platform
    this.#peers = peers
  }

  /** The smallest share among the members. One that has reported none counts like this one. */
  get capacityBytes(): number {
    const { clock, memory } = this.#platform
    if (clock.monotonicMs() >= this.#checkDueMs) {
      const own = memory.shares.state.limitBytes
      const others = this.#peers().map(({ stateBytes }) => stateBytes || own)
      this.#capacityBytes = Math.max(CAPACITY_BYTES_MIN, Math.min(own, ...others))
      this.#checkDueMs = clock.monotonicMs() + MEMBERS_CHECK_MS
    }
    return this.#capacityBytes
  }

  get #usedBytes(): number {
    return this.#platform.memory.shares.state.usedBytes
  }

  /** Counts a table for as long as the broker runs. */
  track(bytes: () => number): void {
    this.#platform.memory.shares.state.track(bytes)
  }

  /** Returns the bytes by which a table can grow, for all its owners together. */
  freeBytes({ bytes, isForConsumers }: Pick<Claimant, 'bytes' | 'isForConsumers'>): number {
    const capacity = this.capacityBytes
    const end = capacity * (isForConsumers ? CONSUMERS_FRACTION : GROWTH_FRACTION)
    const free = (TABLE_FACTOR * (end - this.#usedBytes) - bytes) / (TABLE_FACTOR + 1)
    return Math.max(0, free, capacity * GUARANTEED_FRACTION - bytes)
  }

  /** Returns whether a table takes memory that others, or its own accounts, will soon need. */
  isCrowded(table: Claimant): boolean {
    const capacity = this.capacityBytes
    if (table.bytes < capacity * LARGE_TABLE_FRACTION) return false
    const otherBytes = this.#usedBytes - table.bytes
    // The others would take the freed memory, and its entries could not return.
    if (otherBytes > capacity * NEARLY_FULL_FRACTION) return false
    // An account may hold half of what the others leave.
    return otherBytes + table.bytes * (table.hasAccounts ? 2 : 1) > capacity * CROWDED_FRACTION
  }

  /** Returns whether so much is free that any owner may add `moreBytes`. Cheap for each message. */
  isAmple(moreBytes: number): boolean {
    if (moreBytes <= FIRST_BYTES && this.#unmeasured-- > 0) return true
    const isAmple = this.#usedBytes + moreBytes < this.capacityBytes / 3
    this.#unmeasured = isAmple ? UNMEASURED_MAX : 0
    return isAmple
  }

  /** Returns whether an owner may add `moreBytes`. `times` multiplies what it may hold. */
  admits(table: Claimant, owner: string, moreBytes: number, times = 1): boolean {
    if (this.isAmple(moreBytes)) return true
    const free = this.freeBytes(table) - moreBytes
    const allowed = free * times * (table.hasAccounts ? 1 : OWNER_FACTOR)
    if (table.bytes <= allowed) return true
    const own = table.bytesOf(owner)
    if (own <= allowed) return true
    if (!table.isForConsumers) return false
    if (own === 0 && moreBytes <= FIRST_BYTES) return true
    const capacity = this.capacityBytes
    const isSmall = own + moreBytes <= capacity * SMALL_OWNER_FRACTION
    return (isSmall || times > 1) && this.#usedBytes + moreBytes <= capacity
  }
}
