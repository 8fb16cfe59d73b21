import { addToCount, type Clock } from '../platform/index.ts'

/** An account's changes need no query while they have this many bytes together. */
const UNCHECKED_LENGTH_MAX = 128 * 1024
/** Time after which plans are dropped, because some changes are never made, ms. */
const KEPT_MS = 10_000

/**
 * Tracks the changes that accounts were allowed to make, until a broker group has counted them.
 * Otherwise any number of concurrent clients could rely on the same rest of a quota. Lengths are in
 * bytes.
 */
export class PlannedChanges {
  readonly #clock: Clock
  readonly #query: (account: string, length: number) => Promise<boolean>
  readonly #lengths = new Map<string, number>()
  /** Accounts that had filled their storage at their last change. */
  readonly #overQuota = new Set<string>()
  #clearedMs = 0

  /** `query` resolves to whether the brokers allow an account to store that much more. */
  constructor(clock: Clock, query: (account: string, length: number) => Promise<boolean>) {
    this.#clock = clock
    this.#query = query
  }

  /** Resolves to whether the account's quota allows this change besides its other planned ones. */
  async admits(account: string, length: number): Promise<boolean> {
    if (account === '') return true
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#clearedMs >= KEPT_MS) {
      this.#lengths.clear()
      this.#clearedMs = nowMs
    }
    const total = addToCount(this.#lengths, account, length)
    if (total <= UNCHECKED_LENGTH_MAX && !this.#overQuota.has(account)) return true
    const isAllowed = await this.#query(account, total)
    if (!isAllowed) addToCount(this.#lengths, account, -length)
    return isAllowed
  }

  /** Records the brokers' response to a change of this length, which is 0 for a query. */
  responded(account: string, length: number, isOverQuota: boolean): void {
    addToCount(this.#lengths, account, -length)
    if (isOverQuota) this.#overQuota.add(account)
    else this.#overQuota.delete(account)
  }
}
