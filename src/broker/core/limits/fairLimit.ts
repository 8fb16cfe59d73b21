import { type Clock, type Logger, LogThrottle } from '../../../platform/index.ts'
import type { QuotaUsageView } from '../../../store/index.ts'
import { type Claimant, STATE_FULL, type StateMemory } from './stateMemory.ts'

/** Minimum interval between two log lines about one limit, and how long a rejection shows, ms. */
const LOG_INTERVAL_MS = 60_000
/** Fraction of an account's memory limit from which operators are warned. */
const NEAR_FRACTION = 0.75

/** The memory of a limit's usage. */
interface MemoryCost {
  /** Memory of a typical unit. */
  readonly unitBytes: number
  /** Returns the memory of all units, if they differ. */
  readonly bytes?: () => number
  /** Whether consumers need it to make progress. They have a reserve. */
  readonly isForConsumers?: true
  /** Whether it consists of the store's values, which are counted as a whole. */
  readonly isInValues?: true
}

/** Name and owners of a limit. */
export interface FairLimitOptions {
  /** The configuration key, or the name of the counted resource. */
  readonly name: string
  /**
   * Kind of the owners. With access control, a `client` is an account, and each `topic` or `group`
   * shares the quota of its account with the account's others.
   */
  readonly ownedBy: string
  /** Returns the usage by owner. Called each time, like `max`, since both can change. */
  readonly usage: () => QuotaUsageView
  /** Omit it if only memory limits the usage. */
  readonly max?: () => number
  /** Makes the usage count against the share `state`, which may be full before `max`. */
  readonly memory?: MemoryCost
  /** Whether a single owner may use all of it without access control, as in RocketMQ. */
  readonly isOnlyForAccounts?: true
  /** An owner may use this multiple of what remains free. Default 1. */
  readonly ownerFactor?: number
}

/** The accounts to which the topics, or the groups, belong. */
export interface OwnersView {
  of(name: string): string | undefined
  namesOf(account: string): Iterable<string>
}

export interface Accounting {
  /** Returns whether clients have accounts. */
  isOn(): boolean
  /** Returns null if the owners are unknown, as on a follower. */
  owners(kind: 'topics' | 'groups'): OwnersView | null
}

const NO_ACCOUNTS: Accounting = { isOn: () => false, owners: () => null }

/** The services that all limits of a broker share. */
interface LimitsHost {
  readonly clock: Clock
  readonly logger: Logger
  readonly accounting: Accounting
  readonly memory: StateMemory | null
}

/**
 * A quota that is shared fairly: no owner may use more than remains free. A single owner gets half
 * of it, two get a third each, and capacity always remains for another one.
 */
export class FairLimit implements Claimant {
  readonly #options: FairLimitOptions
  readonly #host: LimitsHost
  readonly #throttle: LogThrottle
  readonly #memory: StateMemory | null
  /** Units that are admitted, but not in the usage yet. */
  #reserved = 0
  #lacksMemory = false
  /** The last rejection, with its monotonic time. */
  #last = { owner: '', count: 0, times: 1, atMs: Number.NEGATIVE_INFINITY }
  /** Rejections since the start. */
  rejections = 0

  constructor(options: FairLimitOptions, host: LimitsHost) {
    this.#memory = options.memory === undefined ? null : host.memory
    if (options.memory?.isInValues !== true) this.#memory?.track(() => this.bytes)
    this.#options = options
    this.#host = host
    this.#throttle = new LogThrottle(host.clock, LOG_INTERVAL_MS)
  }

  get name(): string {
    return this.#options.name
  }

  get ownedBy(): string {
    const { ownedBy } = this.#options
    return ownedBy === 'client' && this.#host.accounting.isOn() ? 'account' : ownedBy
  }

  get usage(): QuotaUsageView {
    return this.#options.usage()
  }

  /** The configured limit, or what fits into the memory now if that is less. */
  get max(): number {
    if (this.#memory === null) return this.#configured
    const free = Math.floor(this.#memory.freeBytes(this) / this.#unitBytes)
    return Math.min(this.#configured, this.usage.total + free)
  }

  get #configured(): number {
    return this.#options.max?.() ?? Number.POSITIVE_INFINITY
  }

  get #unitBytes(): number {
    return this.#options.memory?.unitBytes ?? 0
  }

  /** Memory of the usage. */
  get bytes(): number {
    const used = this.#options.memory?.bytes?.() ?? this.usage.total * this.#unitBytes
    return used + this.#reserved * this.#unitBytes
  }

  get isForConsumers(): boolean {
    return this.#options.memory?.isForConsumers === true
  }

  get hasAccounts(): boolean {
    return this.#host.accounting.isOn()
  }

  /** Returns the owner's part of `bytes`. */
  bytesOf(owner: string): number {
    return (this.bytes * this.shareOf(owner)) / Math.max(1, this.usage.total + this.#reserved)
  }

  /** Whether any owner may use one more. Hot paths check this before they look for the owner. */
  get isAmple(): boolean {
    return (
      2 * this.usage.total < this.#configured && this.#memory?.isAmple(this.#unitBytes) !== false
    )
  }

  /** Whether an account that holds all of the usage would soon be rejected for lack of memory. */
  get isNearAccountLimit(): boolean {
    if (this.#memory === null || !this.hasAccounts) return false
    return this.bytes > NEAR_FRACTION * this.#memory.freeBytes(this)
  }

  /** Whether its unused entries should be removed, although none is rejected yet. */
  get isCrowded(): boolean {
    return this.#memory?.isCrowded(this) === true
  }

  /** Whether only a lack of memory caused the last rejection. */
  get lacksMemory(): boolean {
    return this.#lacksMemory
  }

  /** Returns the reason for the last rejection: `atMax` with figures, unless memory was lacking. */
  reason(atMax: string): string {
    return this.#lacksMemory ? STATE_FULL : `${atMax} (${this.#figures()})`
  }

  /** Describes the last rejection at `max` if it is recent and would recur; otherwise null. */
  get problem(): string | null {
    const { owner, count, times, atMs } = this.#last
    const isOver = this.#host.clock.monotonicMs() - atMs > LOG_INTERVAL_MS
    if (isOver || this.#isBelowMax(owner, count, times)) return null
    return `${this.name} (${this.#figures()})`
  }

  #figures(): string {
    const used = `${this.usage.total} of ${this.#configured} are in use`
    if (!this.#isShared) return used
    const { owner } = this.#last
    const holder = `${this.ownedBy} ${owner || 'without a name'}`
    return `${used}; the ${holder} holds ${this.shareOf(owner)}, and may hold no more than remain free`
  }

  #isBelowMax(owner: string, count: number, times: number): boolean {
    const { total } = this.usage
    const free = times * this.#configured - total - count
    // No owner has more than the total, so most calls need no sum.
    if (total <= free) return true
    return (this.#isShared ? this.shareOf(owner) : 0) <= free * (this.#options.ownerFactor ?? 1)
  }

  /** Returns whether the owner may use `count` more. `times` multiplies the limit. */
  admits(owner: string, count = 1, times = 1): boolean {
    const isBelowMax = this.#isBelowMax(owner, count, times)
    if (isBelowMax && this.#memory?.admits(this, owner, count * this.#unitBytes, times) !== false)
      return true
    this.#lacksMemory = isBelowMax
    this.#last = { owner, count, times, atMs: this.#host.clock.monotonicMs() }
    this.rejections += 1
    this.#logRejection(owner)
    return false
  }

  /** Counts the memory of admitted units until `write` has added them, and settles like it. */
  async reserving<T>(count: number, write: () => Promise<T>): Promise<T> {
    this.#reserved += count
    try {
      return await write()
    } finally {
      this.#reserved -= count
    }
  }

  /**
   * Like `admits`, as if the items arrived one by one, so that a large request cannot take all that
   * is free.
   */
  admitsAll(owner: string, count: number): boolean {
    return this.admits(owner, this.#isShared ? 2 * count - 1 : count)
  }

  get #isShared(): boolean {
    return this.#options.isOnlyForAccounts !== true || this.#host.accounting.isOn()
  }

  /** Returns the usage of the owner; for a topic or group, that of all those of its account. */
  shareOf(owner: string): number {
    const { usage } = this
    const { ownedBy } = this.#options
    const isOwned = ownedBy === 'topic' || ownedBy === 'group'
    const owners = isOwned ? this.#host.accounting.owners(`${ownedBy}s`) : null
    const account = owners?.of(owner)
    if (owners === null || account === undefined) return usage.of(owner)
    let sum = 0
    for (const name of owners.namesOf(account)) sum += usage.of(name)
    return sum
  }

  #logRejection(rejected: string): void {
    if (!this.#throttle.isDue()) return
    const { name, max, usage, ownedBy } = this
    const largest = usage.largest()
    this.#host.logger.warn(
      'LMQ3051: Limit reached: reduce the usage of its largest owner, or raise the limit',
      {
        limit: name,
        max,
        lacksMemory: this.#lacksMemory,
        used: usage.total,
        ownedBy,
        largestOwner: largest?.owner ?? '',
        largestShare: largest?.count ?? 0,
        refused: rejected
      }
    )
  }
}

/** The shared limits of a broker, for its metrics. */
export class FairLimits {
  readonly all: FairLimit[] = []
  readonly #host: LimitsHost

  constructor(
    clock: Clock,
    logger: Logger,
    accounting = NO_ACCOUNTS,
    memory: StateMemory | null = null
  ) {
    this.#host = { clock, logger, accounting, memory }
  }

  add(options: FairLimitOptions): FairLimit {
    const limit = new FairLimit(options, this.#host)
    this.all.push(limit)
    return limit
  }
}

/** Returns the host of `ip:port`. It counts as one client, however many connections it opens. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':'))
}
