/** Unread bytes above which the sender is backpressured. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024
/** Size of the reused buffers, and so of the largest read. */
const BLOCK_BYTES = 256 * 1024

interface Reader {
  readonly bytesMax: number
  resolve(bytes: Buffer): void
  reject(error: Error): void
}

/** Buffers received parts of a log until they are copied. */
export class ReceiveQueue {
  /** The waiting bytes begin at `#readAt` in the first block, and end at `#writeAt` in the last. */
  readonly #blocks: Buffer[] = []
  #readAt = 0
  #writeAt = BLOCK_BYTES
  readonly #spares: Buffer[] = []
  #waitingBytes = 0
  #hasUpdates = false
  #failure: Error | null = null
  #reader: Reader | null = null
  #drained: (() => void) | null = null

  /** Whether no more should be sent before the next `read`. */
  get isFull(): boolean {
    return this.#waitingBytes > WAITING_BYTES_MAX
  }

  get waitingBytes(): number {
    return this.#waitingBytes
  }

  get hasFailed(): boolean {
    return this.#failure !== null
  }

  /** Resolves after the next `read`, or a failure. One call at a time. */
  drained(): Promise<void> {
    return new Promise(resolve => {
      this.#drained = resolve
    })
  }

  /** Copies bytes for the next `wake`. */
  add(bytes: Buffer): void {
    for (let at = 0; at < bytes.length; ) {
      if (this.#writeAt === BLOCK_BYTES) {
        this.#blocks.push(this.#spares.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES))
        this.#writeAt = 0
      }
      const free = BLOCK_BYTES - this.#writeAt
      const some = at === 0 && bytes.length <= free ? bytes : bytes.subarray(at, at + free)
      this.#blocks.at(-1)!.set(some, this.#writeAt)
      this.#writeAt += some.length
      at += some.length
    }
    this.#waitingBytes += bytes.length
  }

  /** Resolves `read`, even if no byte has arrived. */
  wake(): void {
    this.#hasUpdates = true
    this.#resolve()
  }

  /**
   * Resolves to the next bytes, up to `bytesMax`. They are valid until the next call. Rejects if
   * the connection is lost. One call at a time.
   */
  read(bytesMax = Number.POSITIVE_INFINITY): Promise<Buffer> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    if (this.#readAt === BLOCK_BYTES) {
      this.#spares.push(this.#blocks.shift()!)
      this.#readAt = 0
    }
    return new Promise((resolve, reject) => {
      this.#reader = { bytesMax, resolve, reject }
      this.#resolve()
    })
  }

  close(): void {
    this.fail(new Error('closed'))
  }

  fail(error: Error): void {
    this.#failure ??= error
    this.#reader?.reject(error)
    this.#drained?.()
    this.#reader = null
  }

  #resolve(): void {
    const reader = this.#reader
    if (reader === null || !this.#hasUpdates) return
    const end = this.#readAt + Math.min(reader.bytesMax, this.#waitingBytes)
    const bytes = this.#blocks[0]?.subarray(this.#readAt, end) ?? Buffer.alloc(0)
    this.#readAt += bytes.length
    this.#reader = null
    this.#waitingBytes -= bytes.length
    this.#hasUpdates = this.#waitingBytes > 0
    reader.resolve(bytes)
    this.#drained?.()
  }
}
