import type { MemoryShare } from '../../platform/index.ts'

/** Counts an object once against a share, however many clients hold it. */
export class SharedBytes {
  readonly share: MemoryShare
  readonly #references = new Map<object, number>()

  constructor(share: MemoryShare) {
    this.share = share
  }

  /** Free bytes for messages that can be read again. Those may fill half of the share. */
  get cacheFreeBytes(): number {
    return this.share.available - this.share.limitBytes / 2
  }

  has(object: object): boolean {
    return this.#references.has(object)
  }

  retain(object: object, bytes: number): void {
    const count = this.#references.get(object) ?? 0
    this.#references.set(object, count + 1)
    if (count === 0) this.share.forceAcquire(bytes)
  }

  /** Undoes one `retain` with the same arguments. */
  release(object: object, bytes: number): void {
    const count = this.#references.get(object) ?? 0
    if (count > 1) this.#references.set(object, count - 1)
    else if (this.#references.delete(object)) this.share.release(bytes)
  }
}
