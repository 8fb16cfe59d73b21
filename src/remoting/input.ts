import { type Frame, FrameReader } from '../protocol/index.ts'
import type { Endpoint } from './endpoint.ts'
import { type InputUsage, SMALL_READ_BYTES } from './inputBudget.ts'
import type { OwnedConnection } from './types.ts'

/**
 * Received bytes of one connection that are not handled yet. Returns one frame at a time, so that
 * reading can be held between any two.
 */
export class InputQueue {
  readonly #endpoint: Endpoint
  readonly #usage: InputUsage
  #reader: FrameReader
  /** Chunks queued after the reader's. */
  #chunks: Buffer[] = []
  #chunksBytes = 0
  /** Whether the reader's chunk is borrowed memory. */
  #borrows = false

  constructor(endpoint: Endpoint, connection: OwnedConnection) {
    this.#endpoint = endpoint
    this.#usage = { connection, bytes: 0, reservation: null }
    this.#reader = new FrameReader(endpoint.limits.frameBytesMax)
  }

  /** Whether the incomplete frame waits for memory. */
  get isWaiting(): boolean {
    return this.#usage.reservation?.isGranted === false
  }

  /** Accounted bytes that no reservation covers. */
  get unreservedBytes(): number {
    return this.#usage.reservation?.isGranted === true ? 0 : this.#usage.bytes
  }

  /**
   * Returns the space for the next read. If a full read by every connection would not fit the
   * budget, a frame begins with a small one.
   */
  nextSpace(): Buffer {
    const { received, smallReceived, connections, limits, input } = this.#endpoint
    if (connections.size * received.length <= limits.inputTotalMaxBytes / 4) return received
    const { bytes, reservation } = this.#usage
    if (reservation === null) return bytes > 0 && !input.isScarce ? received : smallReceived
    return received.subarray(0, Math.max(SMALL_READ_BYTES, reservation.bytes - bytes))
  }

  /** Reports the pending bytes to the budget, which may hold or drop the connection. */
  account(): void {
    const bytes = this.pendingBytes
    if (bytes !== this.#usage.bytes)
      this.#endpoint.input.update(this.#usage, bytes, this.#reader.expectedBytes)
  }

  get pendingBytes(): number {
    return this.#reader.pendingBytes + this.#chunksBytes
  }

  /** Adds a chunk, which is read only until `copyRemainder` is called. */
  push(chunk: Buffer): void {
    if (this.#reader.hasRest || this.#chunks.length > 0) {
      this.#chunks.push(Buffer.from(chunk))
      this.#chunksBytes += chunk.length
      return
    }
    this.#reader.push(chunk)
    this.#borrows = true
  }

  /** Copies the rest of the chunk, whose memory is about to be reused. */
  copyRemainder(): void {
    if (!this.#borrows) return
    this.#borrows = false
    this.#reader.keep()
  }

  /**
   * Returns the next frame, or null if there is none yet. Throws ProtocolError if the bytes are not
   * a frame.
   */
  next(): Frame | null {
    for (;;) {
      const frame = this.#reader.next()
      if (frame !== null) {
        if (this.#usage.reservation !== null) this.#endpoint.input.release(this.#usage)
        return frame
      }
      const chunk = this.#chunks.shift()
      if (chunk === undefined) return null
      this.#chunksBytes -= chunk.length
      this.#reader.push(chunk)
    }
  }

  discard(): void {
    this.#chunks = []
    this.#chunksBytes = 0
    // A held request may retain the closed connection.
    this.#reader = new FrameReader(this.#reader.maxFrameBytes)
    this.#endpoint.input.release(this.#usage)
    this.account()
  }
}
