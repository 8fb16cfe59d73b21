import { bufferLimit, type MemoryBudget } from '../../../platform/index.ts'
import { PENDING_SENDS_MAX, QuotaUsage, type Store } from '../../../store/index.ts'
import type { FairLimit, FairLimits } from '../../core/limits/index.ts'

type Needs = Pick<Store, 'pendingBytes' | 'pendingSends' | 'raft'>

interface Counted {
  readonly account: string
  readonly weight: number
  /** Approximate log position at which the send is committed. */
  readonly endPosition: number
}

/**
 * Divides the upper half of the store's limit of uncommitted sends by account, so that one account
 * that outruns the disks does not make the broker busy for all. Sends are counted only while the
 * lower half is full, so others pay two comparisons.
 */
export class Congestion {
  readonly #store: Needs
  readonly #halfBytes: number
  /** A small send uses as much of the limit of sends as these bytes do of the limit of bytes. */
  readonly #sendBytesMin: number
  readonly #limit: FairLimit
  /** Bytes by account of the sends in the upper half. */
  #admitted = new QuotaUsage()
  /** Those sends, oldest first. */
  #counted: Counted[] = []

  constructor(store: Needs, limits: FairLimits, memory: MemoryBudget) {
    const bytesMax = bufferLimit(memory, 'pendingAppends')
    this.#halfBytes = Math.floor(bytesMax / 2)
    this.#sendBytesMin = Math.floor(bytesMax / PENDING_SENDS_MAX)
    this.#store = store
    this.#limit = limits.add({
      name: 'uncommitted sends',
      ownedBy: 'account',
      usage: () => this.#usage(),
      max: () => this.#halfBytes
    })
  }

  /** Returns whether the account may append a send of this size, and counts it if so. */
  admits(account: string, bytes: number): boolean {
    if (!this.#isCongested()) return true
    this.#release()
    const weight = Math.max(bytes, this.#sendBytesMin)
    if (!this.#limit.admits(account, weight)) return false
    const { raft, pendingBytes } = this.#store
    const endPosition = raft.log.committedPosition + pendingBytes + bytes
    this.#counted.push({ account, weight, endPosition })
    this.#admitted.add(account, weight)
    return true
  }

  #usage(): QuotaUsage {
    if (this.#isCongested()) this.#release()
    return this.#admitted
  }

  /**
   * Drops the sends that have left the upper half. They move down as older ones are committed, or
   * are committed themselves while uncounted writes, such as retries, prolong the congestion.
   */
  #release(): void {
    const { raft, pendingBytes, pendingSends } = this.#store
    const upperBytes = Math.max(pendingBytes, pendingSends * this.#sendBytesMin) - this.#halfBytes
    let released = 0
    for (const { account, weight, endPosition } of this.#counted) {
      if (endPosition > raft.log.committedPosition && this.#admitted.total - weight < upperBytes)
        break
      this.#admitted.remove(account, weight)
      released++
    }
    if (released > 0) this.#counted.splice(0, released)
  }

  /** Also resets the counts when the congestion has ended. */
  #isCongested(): boolean {
    const { pendingBytes, pendingSends } = this.#store
    if (pendingBytes > this.#halfBytes || pendingSends > PENDING_SENDS_MAX / 2) return true
    if (this.#admitted.total > 0) {
      this.#admitted = new QuotaUsage()
      this.#counted = []
    }
    return false
  }
}
