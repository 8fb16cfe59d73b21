/** Unread bytes above which the sender is backpressured. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024

interface Reader {
  readonly bytesMax: number
  resolve(bytes: Buffer): void
  reject(error: Error): void
}

/** Buffers received parts of a log until they are copied. */
export class ReceiveQueue {
  #chunks: Buffer[] = []
  #waitingBytes = 0
  #hasUpdates = false
  #failure: Error | null = null
  #reader: Reader | null = null
  #drained: (() => void) | null = null

  /** Whether no more should be sent before the next `read`. */
  get isFull(): boolean {
    return this.#waitingBytes > WAITING_BYTES_MAX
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
   * Resolves to what has arrived, up to `bytesMax`. Rejects if the connection is lost. One call at
   * a time.
   */
  read(bytesMax = Number.POSITIVE_INFINITY): Promise<Buffer> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    return new Promise((resolve, reject) => {
      this.#reader = { bytesMax, resolve, reject }
      this.#resolve()
    })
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
    const bytes = Buffer.allocUnsafe(Math.min(reader.bytesMax, this.#waitingBytes))
    let count = 0
    for (let at = 0; at < bytes.length; ) {
      const chunk = this.#chunks[count]!
      const copied = chunk.copy(bytes, at)
      at += copied
      if (copied === chunk.length) count += 1
      else this.#chunks[count] = chunk.subarray(copied)
    }
    this.#chunks.splice(0, count)
    this.#reader = null
    this.#waitingBytes -= bytes.length
    this.#hasUpdates = this.#waitingBytes > 0
    reader.resolve(bytes)
    this.#drained?.()
  }
}
