import { type Blocks, collectedBlocks } from '../platform/index.ts'

/** Size of the chunks that output is gathered in. */
export const OUTPUT_CHUNK_BYTES = 65_536
/**
 * Size of the first chunk for a connection that was not busy in its last tick: with large chunks,
 * responding to two thousand producers in one tick would take 128 MB.
 */
export const SMALL_CHUNK_BYTES = 4_096
/** Chunks kept for the next tick: 16 MiB and 8 MiB. */
const LARGE_CHUNKS_MAX = 256
const SMALL_CHUNKS_MAX = 2_048
/** Views up to this size are copied, which costs less than another buffer in a socket write. */
const COPY_BYTES_MAX = 2_048
const EMPTY = Buffer.alloc(0)

/**
 * Chunks for all connections of a server or client. A chunk is returned only when the operating
 * system has taken all of it.
 */
export class ChunkPool {
  readonly #large: Buffer[] = []
  readonly #small: Buffer[] = []
  #fraction = 1

  /** Limits the free chunks that are kept. */
  limitTo(bytes: number): void {
    const fullBytes = LARGE_CHUNKS_MAX * OUTPUT_CHUNK_BYTES + SMALL_CHUNKS_MAX * SMALL_CHUNK_BYTES
    this.#fraction = Math.min(1, bytes / fullBytes)
  }

  take(bytes: typeof OUTPUT_CHUNK_BYTES | typeof SMALL_CHUNK_BYTES): Buffer {
    const free = bytes === OUTPUT_CHUNK_BYTES ? this.#large : this.#small
    return free.pop() ?? Buffer.allocUnsafeSlow(bytes)
  }

  release(chunk: Buffer): void {
    if (chunk.length === OUTPUT_CHUNK_BYTES) {
      if (this.#large.length < LARGE_CHUNKS_MAX * this.#fraction) this.#large.push(chunk)
    } else if (this.#small.length < SMALL_CHUNKS_MAX * this.#fraction) this.#small.push(chunk)
  }
}

/**
 * Output of one connection in this tick, in order: frames composed in place, and views of other
 * buffers.
 *
 *   chunk  | handed to the socket before | this tick's open slice | free |
 *          0                        #sliceStart                 #fill   its length
 *
 * Bytes left of `#fill` are not overwritten until `released()` reports that the socket is empty.
 */
export class OutputBuffer {
  /** Bytes not yet handed to the socket. */
  pendingBytes = 0

  readonly #pool: ChunkPool
  readonly #reservation: { buffer: Buffer; offset: number }
  #reservedBytes = 0
  #chunk: Buffer | null = null
  #sliceStart = 0
  #fill = 0
  /** Whether the last tick needed more than a small chunk. */
  #isBusy = false
  #parts: Buffer[] = []
  /** Full chunks that the socket may still read from. */
  #full: Buffer[] = []
  /** Views that the socket may still read from, and their holders. */
  #lent: { readonly view: Buffer; readonly blocks: Blocks }[] = []

  constructor(pool: ChunkPool) {
    this.#pool = pool
    this.#reservation = { buffer: EMPTY, offset: 0 }
  }

  /** Memory of the held chunks, used or not. */
  get heldBytes(): number {
    let bytes = this.#chunk?.length ?? 0
    for (const chunk of this.#full) bytes += chunk.length
    return bytes
  }

  reserve(bytesMax: number): { buffer: Buffer; offset: number } {
    const reservation = this.#reservation
    this.#reservedBytes = bytesMax
    if (bytesMax > OUTPUT_CHUNK_BYTES) {
      reservation.buffer = Buffer.allocUnsafeSlow(bytesMax)
      reservation.offset = 0
      return reservation
    }
    if (this.#chunk === null || this.#fill + bytesMax > this.#chunk.length)
      this.#nextChunk(bytesMax)
    reservation.buffer = this.#chunk!
    reservation.offset = this.#fill
    return reservation
  }

  commit(bytes: number): void {
    const { buffer } = this.#reservation
    if (bytes < 0 || bytes > this.#reservedBytes) {
      throw new Error(`${bytes} bytes committed of ${this.#reservedBytes} reserved`)
    }
    this.#reservedBytes = 0
    if (buffer === this.#chunk) this.#fill += bytes
    else {
      this.#sealSlice()
      this.#parts.push(buffer.subarray(0, bytes))
    }
    this.pendingBytes += bytes
  }

  append(view: Buffer, blocks: Blocks): void {
    if (view.length <= COPY_BYTES_MAX) {
      const { buffer, offset } = this.reserve(view.length)
      view.copy(buffer, offset)
      this.commit(view.length)
      blocks.release(view)
      return
    }
    this.#sealSlice()
    this.#parts.push(view)
    if (blocks !== collectedBlocks) this.#lent.push({ view, blocks })
    this.pendingBytes += view.length
  }

  /** Returns all output since the last call, for the socket. */
  take(): Buffer[] {
    this.#sealSlice()
    const parts = this.#parts
    this.#parts = []
    this.#isBusy = this.pendingBytes > SMALL_CHUNK_BYTES
    this.pendingBytes = 0
    return parts
  }

  /**
   * Reports that the socket has written everything: chunks without pending bytes may be reused, and
   * lent views are released.
   */
  released(): void {
    if (this.pendingBytes > 0) return
    for (const { view, blocks } of this.#lent) blocks.release(view)
    this.#lent.length = 0
    for (const chunk of this.#full) this.#pool.release(chunk)
    this.#full.length = 0
    if (this.#chunk !== null) this.#pool.release(this.#chunk)
    this.#clearChunk()
  }

  /**
   * Discards the output of a closed connection. Chunks that a dying socket may still read from are
   * left to the garbage collector.
   */
  discard(): void {
    this.#parts = []
    this.#full = []
    this.#lent = []
    this.#clearChunk()
    this.pendingBytes = 0
  }

  /**
   * Also clears the last reservation; otherwise ten thousand idle connections would each retain a
   * chunk.
   */
  #clearChunk(): void {
    this.#chunk = null
    this.#reservation.buffer = EMPTY
    this.#sliceStart = 0
    this.#fill = 0
  }

  #nextChunk(bytesMax: number): void {
    this.#sealSlice()
    if (this.#chunk !== null) this.#full.push(this.#chunk)
    const isSmall = this.#chunk === null && !this.#isBusy && bytesMax <= SMALL_CHUNK_BYTES
    this.#chunk = this.#pool.take(isSmall ? SMALL_CHUNK_BYTES : OUTPUT_CHUNK_BYTES)
    this.#sliceStart = 0
    this.#fill = 0
  }

  #sealSlice(): void {
    if (this.#fill === this.#sliceStart) return
    this.#parts.push(this.#chunk!.subarray(this.#sliceStart, this.#fill))
    this.#sliceStart = this.#fill
  }
}
