import type { Segment, Segments } from '../segments.ts'
import { ignoreUnreadable } from './unreadable.ts'

const WINDOW_BYTES = 2 * 1024 * 1024
const SECTOR_BYTES = 4096

/** Reads the segments sequentially through one window, for scans. */
export class LogBytes {
  bytesRead = 0
  readonly #segments: Segments
  readonly #window = Buffer.allocUnsafe(WINDOW_BYTES)
  #from = 0
  #length = 0

  constructor(segments: Segments) {
    this.#segments = segments
  }

  /**
   * Returns up to `length` bytes at `position`: fewer at the end of the segment's file, none
   * without such a segment. The view is valid until the next call. Unreadable bytes come as zeros
   * and fail their CRC.
   */
  async view(position: number, length: number): Promise<Buffer> {
    const segment = this.#segments.at(position)
    if (segment === null) return this.#window.subarray(0, 0)
    const remaining = segment.firstPosition + this.#segments.segmentBytes - position
    const needed = Math.min(length, remaining)
    if (position < this.#from || position + needed > this.#from + this.#length) {
      if (needed > WINDOW_BYTES) {
        const large = Buffer.allocUnsafe(needed)
        const bytesRead = await this.#read(segment, large, needed, position)
        return large.subarray(0, bytesRead)
      }
      this.#from = position
      this.#length = await this.#read(
        segment,
        this.#window,
        Math.min(WINDOW_BYTES, remaining),
        position
      )
    }
    const at = position - this.#from
    return this.#window.subarray(at, Math.min(at + needed, this.#length))
  }

  /** Clears the window, after a write. */
  clear(): void {
    this.#length = 0
  }

  /** Returns the bytes if the window holds all of them, else null. */
  peek(position: number, length: number): Buffer | null {
    const at = position - this.#from
    if (at < 0 || at + length > this.#length) return null
    return this.#window.subarray(at, at + length)
  }

  async #read(segment: Segment, target: Buffer, length: number, position: number): Promise<number> {
    const inSegment = position - segment.firstPosition
    try {
      const bytesRead = await this.#segments.read(segment, target, length, inSegment)
      this.bytesRead += bytesRead
      return bytesRead
    } catch (error) {
      ignoreUnreadable(error)
      return this.#readSectors(segment, target, length, inSegment)
    }
  }

  async #readSectors(
    segment: Segment,
    target: Buffer,
    length: number,
    at: number
  ): Promise<number> {
    const end = Math.min(length, Math.max(0, segment.preparedBytes - at))
    for (let done = 0; done < end; done += SECTOR_BYTES) {
      const part = Math.min(SECTOR_BYTES, end - done)
      const sector = target.subarray(done, done + part)
      try {
        await this.#segments.read(segment, sector, part, at + done)
      } catch (error) {
        ignoreUnreadable(error)
        sector.fill(0)
      }
    }
    return end
  }
}
