import type { Blocks } from '../../../platform/index.ts'

/** Holds the memory of what was handed to a socket until the socket has sent it. */
export class SentBytes {
  readonly #blocks: Blocks
  #views: Buffer[] = []
  /** End of each buffer, counted over everything handed to the socket. */
  #ends: number[] = []
  #writtenBytes = 0

  constructor(blocks: Blocks) {
    this.#blocks = blocks
  }

  /** Records buffers that were handed to the socket; each has one hold. */
  written(views: readonly Buffer[]): void {
    for (const view of views) {
      this.#writtenBytes += view.length
      this.#views.push(view)
      this.#ends.push(this.#writtenBytes)
    }
  }

  /**
   * Releases the buffers that were sent. `bytes` is how much is still buffered in the socket,
   * including other writes.
   */
  releaseSent(bytes: number): void {
    const takenBytes = this.#writtenBytes - bytes
    let count = 0
    while (count < this.#ends.length && this.#ends[count]! <= takenBytes) {
      this.#blocks.release(this.#views[count]!)
      count += 1
    }
    if (count === 0) return
    this.#views.splice(0, count)
    this.#ends.splice(0, count)
  }

  /**
   * Abandons the memory without releasing it, because the closed socket may still have been using
   * it.
   */
  abandon(): void {
    this.#views = []
    this.#ends = []
    this.#writtenBytes = 0
  }
}
