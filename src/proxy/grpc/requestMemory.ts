import {
  type Http2Stream,
  type MemoryBudget,
  type MemoryOwner,
  MemoryReservation
} from '../../platform/index.ts'
import { CallPool, streamWindowBytes } from './callMemory.ts'

/** Size of a request that is counted with its stream, bytes. */
const EXEMPT_BYTES = 2_048
/** Size up to which a request cannot wait: its client has sent it already, bytes. */
const UNASKED_BYTES_MAX = 65_535

/** The memory of one message of a client, from its length prefix until it is handled. */
export class RequestMemory {
  readonly #stream: Http2Stream
  readonly #windowBytes: number
  readonly #request: MemoryReservation
  readonly #window: MemoryReservation
  #isReleased = false
  /** Whether the stream is paused until there is memory. */
  isWaiting = false

  constructor(budget: MemoryBudget, owner: MemoryOwner, stream: Http2Stream) {
    this.#stream = stream
    this.#windowBytes = streamWindowBytes(budget)
    this.#request = new MemoryReservation(budget.shares.input, owner)
    this.#window = new MemoryReservation(budget.shares.input, owner, EXEMPT_BYTES)
  }

  static isNeededFor(bytes: number): boolean {
    return bytes > EXEMPT_BYTES
  }

  /** Whether another connection waits for its memory. */
  get isContended(): boolean {
    return this.#request.isContended
  }

  /** Reserves the message, or pauses its stream. Returns false if even that takes too much. */
  admit(bytes: number): boolean {
    if (bytes > UNASKED_BYTES_MAX && this.#request.tryResize(bytes, CallPool.request)) return true
    if (!this.#window.tryResize(Math.min(bytes, this.#windowBytes), CallPool.window)) return false
    if (bytes > this.#windowBytes) void this.#pause()
    return true
  }

  /** Returns whether there is memory for the message after its decompression. */
  admitUnpacked(bytes: number): boolean {
    if (this.#isReleased) return false
    return (
      (!this.isWaiting && this.#request.tryResize(bytes, CallPool.request)) ||
      this.#window.tryResize(bytes, CallPool.window)
    )
  }

  release(): void {
    this.#isReleased = true
    this.#request.release()
    this.#window.release()
    // Node.js closes a stream only when its data was read.
    if (this.isWaiting) this.#stream.resume()
  }

  async #pause(): Promise<void> {
    this.isWaiting = true
    this.#stream.pause()
    await this.#request.wait()
    this.isWaiting = false
    this.#window.release()
    if (this.#isReleased) this.#request.release()
    else this.#stream.resume()
  }
}
