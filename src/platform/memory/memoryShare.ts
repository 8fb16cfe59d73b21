import { FairSemaphore } from '../time/fairSemaphore.ts'
import { MemoryAllocator } from './allocator.ts'

/**
 * A named part of a `MemoryBudget`. Its permits are bytes: acquire them before allocating, and
 * release them when the memory is unreachable.
 */
export class MemoryShare extends FairSemaphore {
  /** Serves its `MemoryReservation`s. */
  readonly allocator: MemoryAllocator = new MemoryAllocator(this)
  readonly #gauges = new Set<() => number>()

  /** Bytes that are acquired or tracked. */
  get usedBytes(): number {
    return this.permits - this.available + this.allocator.overdraftBytes + this.trackedBytes
  }

  get trackedBytes(): number {
    let bytes = 0
    for (const gauge of this.#gauges) bytes += gauge()
    return bytes
  }

  get limitBytes(): number {
    return this.permits
  }

  /**
   * Returns whether a client that holds `heldBytes` of this share may get more. It may hold as much
   * as is free, so n stalled clients leave 1/(n + 1) to the others (Choudhury and Hahne's dynamic
   * threshold).
   */
  admits(heldBytes: number): boolean {
    return heldBytes < this.available
  }

  /**
   * Includes memory in `usedBytes` whose owner counts and limits it, as a cache does. That takes
   * no permits. Returns the function that ends the tracking.
   */
  track(bytes: () => number): () => void {
    this.#gauges.add(bytes)
    return () => void this.#gauges.delete(bytes)
  }
}
