import type { MemoryShare } from '../../platform/index.ts'

/** An owner may use this many times the free memory, so a single one gets 80 %. */
const OWNER_FACTOR = 4

/** Counts sessions and links against the share `connections`, by user or else by connection. */
export class EndpointMemory {
  readonly #share: MemoryShare
  readonly #byOwner = new Map<object | string, number>()

  constructor(share: MemoryShare) {
    this.#share = share
  }

  get isExceeded(): boolean {
    return this.#share.usedBytes > this.#share.limitBytes
  }

  /** Adds bytes, or removes them if negative. Returns whether the owner is within its limit. */
  add(owner: object | string, bytes: number): boolean {
    const share = this.#share
    const heldBytes = (this.#byOwner.get(owner) ?? 0) + bytes
    if (heldBytes > 0) this.#byOwner.set(owner, heldBytes)
    else this.#byOwner.delete(owner)
    if (bytes > 0) share.forceAcquire(bytes)
    else share.release(-bytes)
    return heldBytes <= OWNER_FACTOR * (share.limitBytes - share.usedBytes)
  }
}
