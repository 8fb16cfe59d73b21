import { type Frame, FrameReader } from '../protocol/index.ts'

/**
 * Received bytes of one connection that are not handled yet. Returns one frame at a time, so that
 * reading can be held between any two.
 */
export class InputQueue {
  readonly #reader: FrameReader
  /** Chunks queued after the reader's. */
  #chunks: Buffer[] = []
  #chunksBytes = 0
  /** Whether the reader's chunk is borrowed memory. */
  #borrows = false

  constructor(frameBytesMax: number) {
    this.#reader = new FrameReader(frameBytesMax)
  }

  get pendingBytes(): number {
    return this.#reader.pendingBytes + this.#chunksBytes
  }

  /** Adds a chunk, which is read only until `keep` is called. */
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
      if (frame !== null) return frame
      const chunk = this.#chunks.shift()
      if (chunk === undefined) return null
      this.#chunksBytes -= chunk.length
      this.#reader.push(chunk)
    }
  }

  discard(): void {
    this.#chunks = []
    this.#chunksBytes = 0
  }
}
