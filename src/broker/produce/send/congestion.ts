import {
  PENDING_BYTES_MAX,
  PENDING_SENDS_MAX,
  QuotaUsage,
  type Store
} from '../../../store/index.ts'
import type { FairLimit, FairLimits } from '../../core/limits/index.ts'

/** A small send uses as much of the limit of sends as these bytes do of the limit of bytes. */
const SEND_BYTES_MIN = Math.floor(PENDING_BYTES_MAX / PENDING_SENDS_MAX)

/**
 * Divides the upper half of the store's limit of uncommitted sends by account, so that one account
 * that outruns the disks does not make the broker busy for all. Sends are counted only while the
 * lower half is full, so others pay two comparisons.
 */
export class Congestion {
  readonly #store: Pick<Store, 'pendingBytes' | 'pendingSends'>
  readonly #limit: FairLimit
  /** Bytes by account since the lower half became full. */
  #admitted = new QuotaUsage()

  constructor(store: Pick<Store, 'pendingBytes' | 'pendingSends'>, limits: FairLimits) {
    this.#store = store
    this.#limit = limits.add({
      name: 'uncommitted sends',
      ownedBy: 'account',
      usage: () => this.#usage(),
      max: () => PENDING_BYTES_MAX / 2
    })
  }

  /** Returns whether the account may append a send of this size, and counts it if so. */
  admits(account: string, bytes: number): boolean {
    if (!this.#isCongested()) return true
    const weight = Math.max(bytes, SEND_BYTES_MIN)
    if (!this.#limit.admits(account, weight)) return false
    this.#admitted.add(account, weight)
    return true
  }

  #usage(): QuotaUsage {
    this.#isCongested()
    return this.#admitted
  }

  /** Also resets the counts when the congestion has ended. */
  #isCongested(): boolean {
    const { pendingBytes, pendingSends } = this.#store
    if (pendingBytes > PENDING_BYTES_MAX / 2 || pendingSends > PENDING_SENDS_MAX / 2) return true
    if (this.#admitted.total > 0) this.#admitted = new QuotaUsage()
    return false
  }
}
