/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
export const UTF8_BYTES_PER_UNIT = 3

/** Node's own pool holds only a few messages, and allocating a block costs more than filling it. */
const BLOCK_BYTES = 65_536

/**
 * Slices small buffers out of larger blocks, for encoders that know only an upper bound of their
 * size.
 * Blocks are never reused, so the buffers stay valid.
 */
export class ByteBlocks {
  /** The current block, which is free from `at` on. */
  bytes = Buffer.alloc(0)
  at = 0

  /** Makes at least `bytesMax` free. */
  reserve(bytesMax: number): void {
    if (this.at + bytesMax <= this.bytes.length) return
    this.bytes = Buffer.allocUnsafeSlow(Math.max(BLOCK_BYTES, bytesMax))
    this.at = 0
  }

  /** Returns what was written up to `end`. */
  take(end: number): Buffer {
    const taken = this.bytes.subarray(this.at, end)
    this.at = end
    // An oversized block must not outlive its buffer.
    if (this.bytes.length > BLOCK_BYTES) this.bytes = Buffer.alloc(0)
    return taken
  }
}
