/** Unread bytes above which the sender is backpressured. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024

/** Buffers received parts of a log until they are copied. */
export class ReceiveQueue {
  #chunks: Buffer[] = []
  #waitingBytes = 0
  #hasUpdates = false
  #failure: Error | null = null
  #reader: { resolve(bytes: Buffer): void; reject(error: Error): void } | null = null

  /** Whether no more should be sent before the next `read`. */
  get isFull(): boolean {
    return this.#waitingBytes > WAITING_BYTES_MAX
  }

  get hasFailed(): boolean {
    return this.#failure !== null
  }

  /** Adds bytes for the next `deliver`. */
  add(bytes: Buffer): void {
    this.#chunks.push(bytes)
    this.#waitingBytes += bytes.length
  }

  /** Resolves `read`, even if no byte has arrived. */
  deliver(): void {
    this.#hasUpdates = true
    this.#resolve()
  }

  /**
   * Resolves to everything that has arrived. Rejects if the connection is lost. One call at a time.
   */
  read(): Promise<Buffer> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    return new Promise((resolve, reject) => {
      this.#reader = { resolve, reject }
      this.#resolve()
    })
  }

  fail(error: Error): void {
    this.#failure ??= error
    this.#reader?.reject(error)
    this.#reader = null
  }

  #resolve(): void {
    const reader = this.#reader
    if (reader === null || !this.#hasUpdates) return
    const chunks = this.#chunks
    this.#reader = null
    this.#chunks = []
    this.#waitingBytes = 0
    this.#hasUpdates = false
    reader.resolve(Buffer.concat(chunks))
  }
}
