import { getInt32 } from '../bytes.ts'
import { ProtocolError } from '../errors.ts'

/**
 * A frame (`RemotingCommand`), big-endian:
 *    0  i32  length         bytes that follow = 4 + header + body
 *    4  u8   serializeType  0 JSON, 1 binary
 *    5  u24  headerLength
 *    8       header, then body up to the end
 */
export const FRAME_PREFIX_BYTES = 8

/**
 * RocketMQ's limit in both directions, length word included. Clients close the connection above it.
 */
export const FRAME_BYTES_MAX = 16_777_216

const EMPTY = Buffer.alloc(0)
const FIRST_ASSEMBLY_BYTES = 64 * 1024

/**
 * A complete frame, as positions in `bytes`: the received chunk itself or, if the frame was split
 * over chunks, a copy.
 */
export class Frame {
  readonly bytes: Buffer
  readonly serializeType: number
  readonly headerAt: number
  /** End of the header, start of the body. */
  readonly bodyAt: number
  readonly end: number

  constructor(bytes: Buffer, serializeType: number, headerAt: number, bodyAt: number, end: number) {
    this.bytes = bytes
    this.serializeType = serializeType
    this.headerAt = headerAt
    this.bodyAt = bodyAt
    this.end = end
  }

  get header(): Buffer {
    return this.bytes.subarray(this.headerAt, this.bodyAt)
  }

  /** Empty when the frame has no body. */
  get body(): Buffer {
    return this.bodyAt === this.end ? EMPTY : this.bytes.subarray(this.bodyAt, this.end)
  }

  get bodyBytes(): number {
    return this.end - this.bodyAt
  }
}

/**
 * Splits a byte stream into frames. Feed it with `push`, then call `next` until it returns null.
 * After a ProtocolError, every further call throws the same error. It allocates at most twice the
 * received bytes of an incomplete frame, so a length word alone reserves nothing.
 */
export class FrameReader {
  readonly maxFrameBytes: number
  #chunk: Buffer = EMPTY
  #at = 0
  /** Bytes of a frame that began in an earlier chunk; null if there is none. */
  #partial: Buffer | null = null
  #partialBytes = 0
  #failure: ProtocolError | null = null

  constructor(maxFrameBytes: number = FRAME_BYTES_MAX) {
    this.maxFrameBytes = maxFrameBytes
  }

  /** Bytes received of the unfinished frame. */
  get pendingBytes(): number {
    return this.#partialBytes + this.#chunk.length - this.#at
  }

  /** Size that the unfinished frame will have; 0 if that is not known. */
  get expectedBytes(): number {
    return this.#partialBytes < 4 ? 0 : getInt32(this.#partial!, 0) + 4
  }

  /** Adds a chunk, which from now on belongs to the reader and its frames. */
  push(chunk: Buffer): void {
    // Only if the caller did not take all frames of the previous chunk.
    if (this.hasRest) this.#chunk = Buffer.concat([this.#chunk.subarray(this.#at), chunk])
    else this.#chunk = chunk
    this.#at = 0
  }

  /** Whether bytes of the chunk are left. */
  get hasRest(): boolean {
    return this.#at < this.#chunk.length
  }

  /** Copies the rest of the chunk, whose memory is about to be reused. */
  keep(): void {
    if (!this.hasRest) return
    this.#chunk = Buffer.from(this.#chunk.subarray(this.#at))
    this.#at = 0
  }

  /** Removes and returns the bytes that belong to no complete frame yet. */
  takeRest(): Buffer {
    const partial = this.#partial?.subarray(0, this.#partialBytes) ?? EMPTY
    const rest = Buffer.concat([partial, this.#chunk.subarray(this.#at)])
    this.#partial = null
    this.#partialBytes = 0
    this.#chunk = EMPTY
    this.#at = 0
    return rest
  }

  next(): Frame | null {
    if (this.#failure !== null) throw this.#failure
    if (this.#partial !== null) return this.#nextOfPartial()
    const available = this.#chunk.length - this.#at
    if (available < 4) return this.#wait(4)
    const total = this.#frameBytes(this.#chunk, this.#at)
    if (available < total) return this.#wait(total)
    const at = this.#at
    this.#at += total
    return this.#frame(this.#chunk, at, total)
  }

  #nextOfPartial(): Frame | null {
    if (this.#partialBytes < 4) {
      this.#keep(Math.min(this.#chunk.length, this.#at + 4 - this.#partialBytes), 4)
      if (this.#partialBytes < 4) return null
    }
    const partial = this.#partial!
    const total = this.#frameBytes(partial, 0)
    this.#keep(Math.min(this.#chunk.length, this.#at + total - this.#partialBytes), total)
    if (this.#partialBytes < total) return null
    const whole = this.#partial!
    this.#partial = null
    this.#partialBytes = 0
    return this.#frame(whole, 0, total)
  }

  #wait(total: number): null {
    if (this.#at < this.#chunk.length) this.#keep(this.#chunk.length, total)
    this.#chunk = EMPTY
    this.#at = 0
    return null
  }

  /** Appends the chunk up to `end` to the partial frame, which will have `total` bytes. */
  #keep(end: number, total: number): void {
    const needed = this.#partialBytes + end - this.#at
    if (this.#partial === null || this.#partial.length < needed) {
      const grown = Buffer.allocUnsafe(Math.min(total, Math.max(needed * 2, FIRST_ASSEMBLY_BYTES)))
      if (this.#partial !== null) this.#partial.copy(grown, 0, 0, this.#partialBytes)
      this.#partial = grown
    }
    this.#chunk.copy(this.#partial, this.#partialBytes, this.#at, end)
    this.#partialBytes = needed
    this.#at = end
  }

  #frameBytes(bytes: Buffer, at: number): number {
    const length = getInt32(bytes, at)
    if (length < 4) throw this.#fail(`frame length ${length} is below 4`)
    if (length + 4 > this.maxFrameBytes)
      throw this.#fail(`frame of ${length + 4} bytes, limit ${this.maxFrameBytes}`)
    return length + 4
  }

  #frame(bytes: Buffer, at: number, total: number): Frame {
    const mark = getInt32(bytes, at + 4)
    const serializeType = mark >>> 24
    const headerBytes = mark & 0xffffff
    if (serializeType > 1) throw this.#fail(`serialize type ${serializeType} is unknown`)
    if (headerBytes > total - FRAME_PREFIX_BYTES)
      throw this.#fail(`header of ${headerBytes} bytes in a frame of ${total}`)
    const headerAt = at + FRAME_PREFIX_BYTES
    return new Frame(bytes, serializeType, headerAt, headerAt + headerBytes, at + total)
  }

  #fail(message: string): ProtocolError {
    this.#failure = new ProtocolError('LMQ_BAD_FRAME', message)
    this.#partial = null
    this.#partialBytes = 0
    this.#chunk = EMPTY
    this.#at = 0
    return this.#failure
  }
}
