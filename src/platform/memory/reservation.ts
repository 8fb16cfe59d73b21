import type { Clock } from '../clock.ts'
import type { Allocation, MemoryAllocator, MemoryOwner, MemoryPool } from './allocator.ts'
import type { MemoryShare } from './memoryShare.ts'

/** Size up to which an operation needs no permits: its objects take about as much. */
const EXEMPT_BYTES = 8 * 1024

/**
 * The memory of one operation, such as a pull. The operation calls `tryResize` before it allocates.
 * If that fails, it delivers what it has, or calls `wait` and starts again. It holds nothing while
 * it waits, so reservations cannot deadlock.
 */
export class MemoryReservation {
  /** Size that the operation has declared. */
  bytes = 0
  /** Size above which `tryResize` fails. */
  bytesMax = Number.POSITIVE_INFINITY
  /** See `Allocation.toleratesStalls`. */
  toleratesStalls: boolean = false
  readonly #allocator: MemoryAllocator
  readonly #owner: MemoryOwner
  readonly #exemptBytes: number
  #granted: Allocation | null = null
  #denied: Allocation | null = null

  constructor(share: MemoryShare, owner: MemoryOwner, exemptBytes = EXEMPT_BYTES) {
    this.#allocator = share.allocator
    this.#owner = owner
    this.#exemptBytes = exemptBytes
  }

  /** Bytes that it holds of the share. They shrink only by `release`. */
  get grantedBytes(): number {
    return this.#granted?.bytes ?? 0
  }

  /** Whether it holds memory for which another connection waits. */
  get isContended(): boolean {
    const granted = this.#granted
    return granted !== null && this.#allocator.isContended(granted.pool, this.#owner.connection)
  }

  /** The last failed `tryResize` since `wait` or `release`; null if there was none. */
  get denied(): Readonly<Allocation> | null {
    return this.#denied
  }

  /** Returns whether an operation that can do with less should take less than `bytes` in total. */
  exceedsFairSize(bytes: number, pool: MemoryPool): boolean {
    return bytes > this.#exemptBytes && bytes > this.fairBytes(pool)
  }

  /** Returns the size to which such an operation shrinks, so that it rarely makes others wait. */
  fairBytes(pool: MemoryPool): number {
    const fair = this.#allocator.fairBytes(pool, this.#owner, this.grantedBytes)
    return Math.max(this.#exemptBytes, this.grantedBytes, fair)
  }

  /** Returns whether the operation may use so many bytes in total. */
  tryResize(bytes: number, pool: MemoryPool): boolean {
    if (bytes > this.bytesMax || (bytes > this.#exemptBytes && !this.#tryAcquire(bytes, pool))) {
      const { toleratesStalls } = this
      this.#denied = { pool, owner: this.#owner, bytes, toleratesStalls }
      return false
    }
    this.bytes = bytes
    return true
  }

  /**
   * Releases everything, and waits for the size that was denied. Resolves to false if the timeout
   * ends first. The operation must not use this reservation meanwhile.
   */
  wait(timeout?: { readonly clock: Clock; readonly ms: number }): Promise<boolean> {
    const allocator = this.#allocator
    const allocation = this.#denied!
    this.release()
    if (allocator.tryAllocate(allocation)) {
      this.#granted = allocation
      return Promise.resolve(true)
    }
    if (timeout && (timeout.ms <= 0 || allocator.isCongested(allocation)))
      return Promise.resolve(false)
    return new Promise(resolve => {
      const timer = timeout?.clock.after(timeout.ms, () => {
        allocator.cancel(allocation)
        resolve(false)
      })
      allocator.enqueue(allocation, () => {
        timer?.cancel()
        this.#granted = allocation
        resolve(true)
      })
    })
  }

  /**
   * Resolves to the result of `read`, whose size is not known before, and reserves it. A result
   * that does not fit is dropped, and read again when it does. Rejects like `read`.
   */
  async load<T extends Uint8Array | null>(
    pool: MemoryPool,
    read: () => T | Promise<T>
  ): Promise<T> {
    // This is a separate function, because a suspended one would retain the dropped result.
    const attempt = async (): Promise<T | undefined> => {
      const reading = read()
      const result = reading instanceof Promise ? await reading : reading
      return this.tryResize(result?.length ?? 0, pool) ? result : undefined
    }
    for (;;) {
      const result = await attempt()
      if (result !== undefined) return result
      await this.wait()
    }
  }

  /** Returns its bytes to the share. It may be called repeatedly, and be used again. */
  release(): void {
    const granted = this.#granted
    this.bytes = 0
    this.#granted = null
    this.#denied = null
    if (granted !== null) this.#allocator.free(granted)
  }

  #tryAcquire(bytes: number, pool: MemoryPool): boolean {
    const granted = this.#granted
    if (granted !== null)
      return bytes <= granted.bytes || this.#allocator.tryGrow(granted, bytes - granted.bytes, pool)
    const allocation = { pool, owner: this.#owner, bytes }
    if (this.#allocator.tryAllocate(allocation)) this.#granted = allocation
    return this.#granted !== null
  }
}
