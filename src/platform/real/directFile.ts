import fs from 'node:fs'
import { APPEND_BLOCK_BYTES, appendBlockEnd, type DiskFile } from '../disk.ts'

/** Longer writes are split into chunks of this size. */
const CHUNK_BYTES = 2 * 1024 * 1024
/** Sufficient for any disk: controllers need 4 to 512, Linux before 6.0 the logical block. */
const MEMORY_ALIGNMENT = 4096
/** `malloc` returns multiples of it; JavaScript cannot see addresses. */
const MEMORY_STEP = 16
/** A large glibc allocation begins 16 bytes after a page boundary. */
const FIRST_SHIFT = MEMORY_ALIGNMENT - MEMORY_STEP
const ADDRESSES = MEMORY_ALIGNMENT / MEMORY_STEP
const POOLED_BUFFERS_MAX = 4
/** The block in which the data ends, and a block of zeros after it. */
const KEPT_BLOCKS = 2

/**
 * Staging buffer for one chunk. The offset at which its address is aligned for the disk is found by
 * trial.
 */
class StagingBuffer {
  readonly #memory = Buffer.allocUnsafeSlow(CHUNK_BYTES + MEMORY_ALIGNMENT)
  #shift = FIRST_SHIFT
  chunk = this.#memory.subarray(FIRST_SHIFT, FIRST_SHIFT + CHUNK_BYTES)

  /** Moves the first `bytes` to the next candidate address, in a cycle. */
  shift(bytes: number): void {
    const next = (this.#shift + MEMORY_STEP) % MEMORY_ALIGNMENT
    this.#memory.copyWithin(next, this.#shift, this.#shift + bytes)
    this.#shift = next
    this.chunk = this.#memory.subarray(next, next + CHUNK_BYTES)
  }
}

const stages: StagingBuffer[] = []

/** The file system or disk does not support direct writes. Nothing was written. */
export class NoDirectWrites extends Error {}

export type WriteCall = (
  descriptor: number,
  buffer: Buffer,
  offset: number,
  length: number,
  position: number,
  done: (error: NodeJS.ErrnoException | null, written: number) => void
) => void

interface BlockLock {
  readonly from: number
  readonly to: number
  readonly done: Promise<void>
}

const blockOf = (position: number): number => position - (position % APPEND_BLOCK_BYTES)

/**
 * Writes durably, bypassing the page cache (O_DIRECT and O_DSYNC). A write of 120 KB into written
 * blocks takes 75 µs of kernel time instead of 150 to 300, and 0.17 ms instead of 0.25; into a
 * growing file 130 µs instead of 330 to 510, and 0.33 ms instead of 0.56 to 0.8.
 *
 * A direct write consists of whole blocks, so neighbouring data in a block is rewritten: the last
 * blocks of an append are cached, others are read. Writes that share a block are serialized. All
 * concurrent writes to the file must also go through this class, because a page writeback would
 * overwrite new data with old.
 */
export class DirectFile {
  readonly #descriptor: number
  readonly #read: DiskFile['read']
  readonly #call: WriteCall
  readonly #locks = new Set<BlockLock>()
  /**
   * Copy of the last blocks of the latest append, from `#lastAt` on, where the next append begins.
   * -1: none.
   */
  readonly #last = Buffer.allocUnsafeSlow(KEPT_BLOCKS * APPEND_BLOCK_BYTES)
  #lastAt = -1
  #lastEnd = -1

  /** `descriptor` writes directly; `read` uses the page cache. */
  constructor(descriptor: number, read: DiskFile['read'], call: WriteCall = fs.write) {
    this.#descriptor = descriptor
    this.#read = read
    this.#call = call
  }

  /**
   * Appends. After the data, the file must be empty or zero up to the end of the block. Throws
   * NoDirectWrites.
   */
  append(buffers: readonly Buffer[], position: number): Promise<void> {
    return this.#writeLocked(buffers, position, true)
  }

  /** Writes anywhere in the file. Throws NoDirectWrites. */
  write(buffers: readonly Buffer[], position: number): Promise<void> {
    return this.#writeLocked(buffers, position, false)
  }

  /** Clears the cached blocks. */
  clearCache(): void {
    this.#lastAt = -1
    this.#lastEnd = -1
  }

  async #writeLocked(buffers: readonly Buffer[], position: number, append: boolean): Promise<void> {
    let end = position
    for (const { length } of buffers) end += length
    if (end === position) return
    const from = blockOf(position)
    const to = appendBlockEnd(end)
    for (let lock = this.#overlapping(from, to); lock !== null; lock = this.#overlapping(from, to))
      await lock.done
    const written = this.#writeBlocks(buffers, position, end, append)
    const lock: BlockLock = { from, to, done: written.catch(() => {}) }
    this.#locks.add(lock)
    try {
      await written
    } finally {
      this.#locks.delete(lock)
    }
  }

  #overlapping(from: number, to: number): BlockLock | null {
    for (const lock of this.#locks) if (lock.from < to && from < lock.to) return lock
    return null
  }

  async #writeBlocks(
    buffers: readonly Buffer[],
    position: number,
    end: number,
    append: boolean
  ): Promise<void> {
    const stage = stages.pop() ?? new StagingBuffer()
    try {
      const isWhole = append || end === appendBlockEnd(end)
      // Copied, because an append that shares no block with this write may complete in the
      // meantime.
      const lastBlock = isWhole ? null : Buffer.from(await this.#block(blockOf(end)))
      let at = blockOf(position)
      let filled = position - at
      if (filled > 0) (await this.#block(at)).copy(stage.chunk, 0, 0, filled)
      if (at < this.#lastEnd && this.#lastAt < end) this.clearCache()
      for (const buffer of buffers) {
        for (let taken = 0; taken < buffer.length; ) {
          const count = buffer.copy(stage.chunk, filled, taken)
          taken += count
          filled += count
          if (filled < CHUNK_BYTES) continue
          await this.#writeChunk(stage, filled, at)
          at += filled
          filled = 0
        }
      }
      if (filled === 0) return
      const whole = appendBlockEnd(filled)
      if (lastBlock === null) stage.chunk.fill(0, filled, whole)
      else lastBlock.copy(stage.chunk, filled, filled % APPEND_BLOCK_BYTES)
      await this.#writeChunk(stage, whole, at)
      // After the gap are preallocated zeros. The next append continues before it.
      const isAhead = this.#lastAt !== -1 && position > this.#lastEnd
      if (append && !isAhead) this.#remember(stage.chunk, whole, at)
    } finally {
      if (stages.length < POOLED_BUFFERS_MAX) stages.push(stage)
    }
  }

  #remember(chunk: Buffer, length: number, at: number): void {
    const from = Math.max(0, length - this.#last.length)
    chunk.copy(this.#last, 0, from, length)
    this.#lastAt = at + from
    this.#lastEnd = at + length
  }

  /** Returns the file's block at `at`, padded with zeros. */
  async #block(at: number): Promise<Buffer> {
    if (this.#lastAt <= at && at < this.#lastEnd) return this.#last.subarray(at - this.#lastAt)
    const block = Buffer.alloc(APPEND_BLOCK_BYTES)
    await this.#read(block, 0, block.length, at)
    return block
  }

  async #writeChunk(stage: StagingBuffer, length: number, position: number): Promise<void> {
    let done = 0
    while (done < length) {
      const blocks = blockOf(await this.#writeOnce(stage, done, length, position))
      if (blocks === 0)
        throw Object.assign(new Error('the disk wrote less than one block'), { code: 'EIO' })
      done += blocks
    }
  }

  /** Returns the number of bytes written. Tries all addresses before it fails. */
  async #writeOnce(
    stage: StagingBuffer,
    done: number,
    length: number,
    position: number
  ): Promise<number> {
    for (let tried = 1; ; tried++) {
      try {
        return await this.#tryOnce(stage.chunk, done, length - done, position + done)
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EINVAL') throw error
        stage.shift(length)
        if (tried === ADDRESSES) {
          throw new NoDirectWrites('direct writes are not supported here', { cause: error })
        }
      }
    }
  }

  #tryOnce(chunk: Buffer, offset: number, length: number, position: number): Promise<number> {
    return new Promise((resolve, reject) =>
      this.#call(this.#descriptor, chunk, offset, length, position, (error, written) =>
        error ? reject(error) : resolve(written)
      )
    )
  }
}
