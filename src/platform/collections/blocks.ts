/**
 * Pool of large memory blocks. Received and proposed entries in the log's tail take most of a
 * broker's memory, and V8 collects its whole heap after every 64 MB of new buffers: twice a second
 * under load.
 *
 * Blocks are reference counted with `hold` and `release`. Without a hold, views of a block are
 * valid only during the current call. For a view that is retained indefinitely, `keep` leaves the
 * block to the garbage collector.
 */
export interface Blocks {
  /** Size of a block for reads. Other blocks should be a multiple of it. */
  readonly blockBytes: number
  /** Returns a block of exactly `bytes`, held once. Its content is undefined. */
  take(bytes: number): Buffer
  /**
   * Holds the block that contains `view`. This and the following methods ignore memory outside of
   * blocks.
   */
  hold(view: Buffer): void
  /** Releases one hold. After the last one the block is reused. */
  release(view: Buffer): void
  /** Excludes the block that contains `view` from reuse, regardless of holds and releases. */
  keep(view: Buffer): void
}

const BLOCK_BYTES = 1024 * 1024
const FREE_BYTES_MAX = 32 * 1024 * 1024

interface Block {
  readonly memory: Buffer
  holds: number
}

/** `freed` is called for each released block. */
export class ReusedBlocks implements Blocks {
  readonly blockBytes: number
  /** Maximum free memory in the pool. Further free blocks are left to the garbage collector. */
  freeBytesMax = FREE_BYTES_MAX
  readonly #used = new WeakMap<ArrayBufferLike, Block>()
  readonly #free: Block[] = []
  #freeBytes = 0
  readonly #freed: (memory: Buffer) => void
  /**
   * Latest looked-up buffer, because consecutive messages are held and released one after the
   * other. null: look up again.
   */
  #latestBuffer: ArrayBufferLike | null = null
  #latest: Block | undefined

  constructor(blockBytes: number = BLOCK_BYTES, freed: (memory: Buffer) => void = () => {}) {
    this.blockBytes = blockBytes
    this.#freed = freed
  }

  /** Bytes of free blocks. */
  get freeBytes(): number {
    return this.#freeBytes
  }

  take(bytes: number): Buffer {
    this.#latestBuffer = null
    const at = this.#free.findLastIndex(({ memory }) => memory.length === bytes)
    const found = this.#free[at]
    if (found === undefined) {
      const memory = Buffer.allocUnsafeSlow(bytes)
      this.#used.set(memory.buffer, { memory, holds: 1 })
      return memory
    }
    this.#free.splice(at, 1)
    this.#freeBytes -= bytes
    found.holds = 1
    this.#used.set(found.memory.buffer, found)
    return found.memory
  }

  #blockOf(view: Buffer): Block | undefined {
    const { buffer } = view
    if (this.#latestBuffer !== buffer) {
      this.#latestBuffer = buffer
      this.#latest = this.#used.get(buffer)
    }
    return this.#latest
  }

  hold(view: Buffer): void {
    const block = this.#blockOf(view)
    if (block !== undefined) block.holds += 1
  }

  release(view: Buffer): void {
    const block = this.#blockOf(view)
    if (block === undefined) return
    block.holds -= 1
    if (block.holds > 0) return
    const { memory } = block
    this.#used.delete(memory.buffer)
    this.#latestBuffer = null
    this.#freed(memory)
    if (this.#freeBytes + memory.length > this.freeBytesMax) return
    this.#free.push(block)
    this.#freeBytes += memory.length
  }

  keep(view: Buffer): void {
    this.#used.delete(view.buffer)
    this.#latestBuffer = null
  }
}

/** Blocks without reuse: the garbage collector frees all memory. */
export const collectedBlocks: Blocks = {
  blockBytes: BLOCK_BYTES,
  take: bytes => Buffer.allocUnsafeSlow(bytes),
  hold: () => {},
  release: () => {},
  keep: () => {}
}
