import { type Clock, type Logger, LogThrottle } from '../../../platform/index.ts'
import type { QuotaUsageView } from '../../../store/index.ts'

/** Minimum interval between two log lines about one limit, in ms. */
const LOG_INTERVAL_MS = 60_000

/** Name and owners of a limit. */
export interface FairLimitOptions {
  /** The configuration key, or the name of the counted resource. */
  readonly name: string
  /** Kind of the owners: `group`, `client`. */
  readonly ownedBy: string
  /** Returns the usage by owner. Called each time, like `max`, since both can change. */
  readonly usage: () => QuotaUsageView
  readonly max: () => number
}

/**
 * A quota that is shared fairly: no owner may use more than remains free. A single owner gets half
 * of it, two get a third each, and capacity always remains for another one.
 */
export class FairLimit {
  readonly #options: FairLimitOptions
  readonly #throttle: LogThrottle
  readonly #logger: Logger
  /** Rejections since the start. */
  rejections = 0

  constructor(options: FairLimitOptions, clock: Clock, logger: Logger) {
    this.#options = options
    this.#throttle = new LogThrottle(clock, LOG_INTERVAL_MS)
    this.#logger = logger
  }

  get name(): string {
    return this.#options.name
  }

  get ownedBy(): string {
    return this.#options.ownedBy
  }

  get usage(): QuotaUsageView {
    return this.#options.usage()
  }

  get max(): number {
    return this.#options.max()
  }

  /** Returns whether the owner may use `count` more. `times` multiplies the limit. */
  admits(owner: string, count = 1, times = 1): boolean {
    const { usage } = this
    if (usage.of(owner) + usage.total + count <= times * this.max) return true
    this.rejections += 1
    this.#logRejection(owner)
    return false
  }

  #logRejection(rejected: string): void {
    if (!this.#throttle.isDue()) return
    const { name, max, usage, ownedBy } = this
    const largest = usage.largest()
    this.#logger.warn(
      'LMQ3051: Limit reached: reduce the usage of its largest owner, or raise the limit',
      {
        limit: name,
        max,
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
  readonly #clock: Clock
  readonly #logger: Logger

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  add(options: FairLimitOptions): FairLimit {
    const limit = new FairLimit(options, this.#clock, this.#logger)
    this.all.push(limit)
    return limit
  }
}

/** Returns the host of `ip:port`. It counts as one client, however many connections it opens. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':'))
}
