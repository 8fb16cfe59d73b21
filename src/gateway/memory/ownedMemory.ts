import { addToCount, type MemoryShare } from '../../platform/index.ts'

/**
 * An owner may use this many times the free memory. A single one gets 80 %, because a whole fleet
 * often has one account, or the address of one load balancer.
 */
const OWNER_FACTOR = 4

/** Counts long-lived objects against a share by owner, such as a user or a connection. */
export class OwnedMemory {
  readonly #share: MemoryShare
  readonly #byOwner = new Map<object | string, number>()

  constructor(share: MemoryShare) {
    this.#share = share
  }

  get isExceeded(): boolean {
    return this.#share.usedBytes > this.#share.limitBytes
  }

  /** Returns whether the owner would be within its limit with these further bytes. */
  fits(owner: object | string, bytes: number): boolean {
    const freeBytes = this.#share.limitBytes - this.#share.usedBytes - bytes
    return (this.#byOwner.get(owner) ?? 0) + bytes <= OWNER_FACTOR * freeBytes
  }

  /** Adds bytes, or removes them if negative. Returns whether the owner is within its limit. */
  add(owner: object | string, bytes: number): boolean {
    addToCount(this.#byOwner, owner, bytes)
    if (bytes > 0) this.#share.forceAcquire(bytes)
    else this.#share.release(-bytes)
    return this.fits(owner, 0)
  }
}
