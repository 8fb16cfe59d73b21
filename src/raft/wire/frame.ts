/**
 * Frames between brokers, big-endian:
 *
 *    0  u32  length        of the whole frame, these 8 bytes included
 *    4  u16  headerLength  of the protobuf header after the prefix
 *    6  u8   type          FrameType
 *    7  u8   flags         0
 *    8       header, then payload: raw entries, never inside a protobuf object
 */

import type { Blocks, ReceiveBuffer } from '../../platform/index.ts'
import { FrameType } from './frameType.ts'

export const FRAME_PREFIX_BYTES = 8
/** Large enough for one entry of the maximum size and its header. */
export const FRAME_BYTES_MAX = 16 * 1024 * 1024 + 128 * 1024
/** Limit until the handshake is done, so that an unauthenticated peer cannot use much memory. */
export const HANDSHAKE_FRAME_BYTES_MAX = 72 * 1024
const HEADER_BYTES_MAX = 0xffff
const EMPTY = Buffer.alloc(0)

/** The received bytes are not a valid frame. The connection must be closed. */
export class WireError extends Error {
  override readonly name = 'WireError'
}

export interface Frame {
  readonly type: number
  readonly flags: number
  /**
   * Views of the received bytes. To use them after the call, hold or keep their block. The next
   * read overwrites a heartbeat in any case.
   */
  readonly header: Buffer
  readonly payload: Buffer
}

/** Returns prefix and header of a frame in one buffer. Write the payload after it. */
export function encodeFrameHead(type: number, header: Uint8Array, payloadBytes: number): Buffer {
  if (header.length > HEADER_BYTES_MAX) throw new WireError(`header of ${header.length} bytes`)
  const head = Buffer.allocUnsafe(FRAME_PREFIX_BYTES + header.length)
  head.writeUInt32BE(FRAME_PREFIX_BYTES + header.length + payloadBytes, 0)
  head.writeUInt16BE(header.length, 4)
  head[6] = type
  head[7] = 0
  head.set(header, FRAME_PREFIX_BYTES)
  return head
}

/** A new block is started if less space than this is left to read into. */
const SPACE_BYTES_MIN = 16 * 1024
const UNKNOWN = -1

/**
 * Splits a stream into frames, in the memory that the socket reads into:
 *
 *   block  | frames returned  | current frame … | free |
 *                             #start            #end
 *
 * The next block begins with a copy of the current frame; the reader then no longer uses this one.
 */
export class PeerFrameReader implements ReceiveBuffer {
  frameBytesMax: number
  readonly #blocks: Blocks
  #block: Buffer = EMPTY
  #start = 0
  #end = 0
  /** End of the last frame in the block that is not a heartbeat. */
  #retainedEnd = 0

  constructor(frameBytesMax: number, blocks: Blocks) {
    this.frameBytesMax = frameBytesMax
    this.#blocks = blocks
  }

  /** Whether bytes remain that `next` has not returned. */
  get hasPartialFrame(): boolean {
    return this.#end > this.#start
  }

  nextSpace(): Buffer {
    // A cached entry retains its block, which heartbeats would otherwise fill in a quiet group.
    if (this.#start === this.#end) {
      this.#start = this.#retainedEnd
      this.#end = this.#retainedEnd
    }
    // `next` rejects a length above the limit; do not allocate for it.
    const frameBytes = Math.min(this.#frameBytes(), this.frameBytesMax)
    if (
      this.#block.length - this.#end < SPACE_BYTES_MIN ||
      this.#start + frameBytes > this.#block.length
    )
      this.#nextBlock(frameBytes)
    return this.#block.subarray(this.#end)
  }

  received(bytes: number): void {
    this.#end += bytes
  }

  /**
   * Returns the next complete frame; null if more bytes are needed. Throws WireError; the stream is
   * then unusable.
   */
  next(): Frame | null {
    const length = this.#frameBytes()
    if (length === UNKNOWN) return null
    if (length > this.frameBytesMax) {
      throw new WireError(`frame of ${length} bytes, limit ${this.frameBytesMax}`)
    }
    if (length < FRAME_PREFIX_BYTES + this.#block.readUInt16BE(this.#start + 4)) {
      throw new WireError(`frame of ${length} bytes is shorter than its header`)
    }
    if (this.#end - this.#start < length) return null
    const frame = frameAt(this.#block, this.#start, length)
    this.#start += length
    if (!isHeartbeat(frame)) this.#retainedEnd = this.#start
    return frame
  }

  /** Returns the length of the current frame; UNKNOWN until its prefix has arrived. */
  #frameBytes(): number {
    if (this.#end - this.#start < FRAME_PREFIX_BYTES) return UNKNOWN
    return this.#block.readUInt32BE(this.#start)
  }

  #nextBlock(frameBytes: number): void {
    const rest = this.#block.subarray(this.#start, this.#end)
    const needed = Math.max(rest.length, frameBytes)
    const { blockBytes } = this.#blocks
    const usual = Math.min(blockBytes, this.frameBytesMax)
    const bytes = Math.max(usual, needed + SPACE_BYTES_MIN)
    const before = this.#block
    this.#block = bytes === blockBytes ? this.#blocks.take(bytes) : Buffer.allocUnsafeSlow(bytes)
    this.#end = rest.copy(this.#block)
    this.#start = 0
    this.#retainedEnd = 0
    this.#blocks.release(before)
  }
}

function isHeartbeat({ type, payload }: Frame): boolean {
  return payload.length === 0 && (type === FrameType.append || type === FrameType.ping)
}

function frameAt(buffer: Buffer, at: number, length: number): Frame {
  const headerEnd = at + FRAME_PREFIX_BYTES + buffer.readUInt16BE(at + 4)
  return {
    type: buffer[at + 6]!,
    flags: buffer[at + 7]!,
    header: buffer.subarray(at + FRAME_PREFIX_BYTES, headerEnd),
    payload: buffer.subarray(headerEnd, at + length)
  }
}
