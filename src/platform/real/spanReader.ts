import { readSync } from 'node:fs'
import { constants } from 'node:os'
import { crc32 } from '../files/checksum.ts'
import { SPAN_BYTES_MAX } from '../files/spans.ts'
import { linuxFunction } from '../process/systemFunction.ts'
import { BatchReads, RWF_NOWAIT } from './batchReads.ts'
import { RequestCell, SpanCell, UNCACHED, VERIFIED } from './readRing.ts'

/** From Linux's `fadvise.h`. */
const POSIX_FADV_WILLNEED = 3
/** Disk requests in flight. The log's writes share the device's queue with them. */
const QUEUE_DEPTH = 32
/**
 * Cached requests in a row after which spans are read as a batch. Each span that misses starts a
 * disk read, and only single reads can stop at the first.
 */
const BATCH_HITS_MIN = 16

/** Reads into the start of the scratch memory. Returns the byte count, or `UNCACHED`. */
type Read = (descriptor: number, length: number, position: number) => number
type Advise = (descriptor: number, position: number, length: number, advice: number) => number

/** Reads and verifies spans synchronously. */
export class SpanReader {
  /** Spans, and then the parts. V8 would copy each part to shared memory byte by byte. */
  readonly #scratch: Buffer
  readonly #memory: ArrayBufferLike
  readonly #read: Read
  readonly #advise: Advise | null
  #batch: BatchReads | null = null
  #hits = 0
  #partsEnd = 0

  private constructor(scratch: Buffer, read: Read, advise: Advise | null) {
    this.#scratch = scratch
    this.#memory = scratch.buffer
    this.#read = read
    this.#advise = advise
  }

  /**
   * `cache` never waits for the disk. `cacheIfKnown` does so where the system or the file system
   * cannot tell what the page cache has.
   */
  static async open(source: 'cache' | 'cacheIfKnown' | 'disk'): Promise<SpanReader> {
    const scratch = Buffer.allocUnsafeSlow(2 * SPAN_BYTES_MAX)
    const other = source === 'cache' ? () => UNCACHED : blockingRead(scratch)
    if (source !== 'disk') {
      const reader = new SpanReader(scratch, await cacheOnlyRead(scratch, other), null)
      // The kernel's context for batches delays the process's exit, so only a thread creates one.
      if (source === 'cacheIfKnown')
        reader.#batch = await BatchReads.open(scratch.subarray(0, SPAN_BYTES_MAX))
      return reader
    }
    const advise = await linuxFunction<Advise>('int posix_fadvise(int, int64_t, int64_t, int)')
    return new SpanReader(scratch, other, advise)
  }

  /** Reads without verification. Returns false unless it has filled `target`. */
  readInto(descriptor: number, target: Buffer, position: number): boolean {
    const isRead = this.#read(descriptor, target.length, position) === target.length
    if (isRead) this.#scratch.copy(target)
    return isRead
  }

  /** Copies the result of the last request, if its outcome was `VERIFIED`. */
  copyParts(target: Buffer): void {
    this.#scratch.copy(target, 0, SPAN_BYTES_MAX, this.#partsEnd)
  }

  /** Returns the outcome of the request (readRing.ts). */
  serve(request: Float64Array): number {
    const scratch = this.#scratch
    const descriptor = request[RequestCell.descriptor]!
    const end = request[RequestCell.end]!
    let filled = SPAN_BYTES_MAX
    let startedUntil = 0
    const hits = this.#hits
    const isRead = hits >= BATCH_HITS_MIN && this.#readBatch(request)
    this.#hits = 0
    for (let at: number = RequestCell.spans, index = 0, offset = 0; at < end; index++) {
      if (at >= startedUntil) startedUntil = this.#startReads(request, at)
      const length = request[at + SpanCell.length]!
      const position = request[at + SpanCell.position]!
      const count = isRead ? length : this.#read(descriptor, length, position)
      if (count === UNCACHED) return UNCACHED
      const crc = crc32(new Uint8Array(this.#memory, offset, length), request[at + SpanCell.seed]!)
      if (count < length || crc !== request[at + SpanCell.crc]) return index
      const next = request[at + SpanCell.next]!
      for (at += SpanCell.parts; at < next; at += 2) {
        const from = offset + request[at]!
        scratch.copyWithin(filled, from, from + request[at + 1]!)
        filled += request[at + 1]!
      }
      if (isRead) offset += length
    }
    this.#hits = hits + 1
    this.#partsEnd = filled
    return VERIFIED
  }

  /** Returns whether it has read all spans into the scratch memory, one after the other. */
  #readBatch(request: Float64Array): boolean {
    const descriptor = request[RequestCell.descriptor]!
    const end = request[RequestCell.end]!
    const isSingle = request[RequestCell.spans + SpanCell.next] === end
    if (this.#batch === null || isSingle) return false
    for (let at: number = RequestCell.spans; at < end; at = request[at + SpanCell.next]!)
      this.#batch.add(descriptor, request[at + SpanCell.length]!, request[at + SpanCell.position]!)
    return this.#batch.submit()
  }

  /** Lets the disk read the spans from `first` on in parallel. Returns the first one left out. */
  #startReads(request: Float64Array, first: number): number {
    const descriptor = request[RequestCell.descriptor]!
    const end = request[RequestCell.end]!
    if (this.#advise === null) return end
    // An ordinary read of the first keeps the kernel's read-ahead going for adjacent messages.
    let at = request[first + SpanCell.next]!
    for (let depth = 1; at < end && depth < QUEUE_DEPTH; depth++) {
      const position = request[at + SpanCell.position]!
      this.#advise(descriptor, position, request[at + SpanCell.length]!, POSIX_FADV_WILLNEED)
      at = request[at + SpanCell.next]!
    }
    return at
  }
}

function blockingRead(scratch: Buffer): Read {
  return (descriptor, length, position) => {
    try {
      return readSync(descriptor, scratch, 0, length, position)
    } catch {
      // The caller reads the entry instead, and reports the error.
      return 0
    }
  }
}

/** Returns a read that does not wait for the disk; `other` where the system has none. */
async function cacheOnlyRead(scratch: Buffer, other: Read): Promise<Read> {
  const preadv2 = await linuxFunction<(...values: (number | Uint32Array)[]) => number>(
    'long preadv2(int, const void *, int, int64_t, int)'
  )
  if (preadv2 === null) return other
  const { default: koffi } = await import('koffi')
  // A `struct iovec`.
  const vector = new Uint32Array(new BigUint64Array([koffi.address(scratch), 0n]).buffer)
  return (descriptor, length, position) => {
    // Also keeps the memory at that address referenced.
    vector[2] = Math.min(length, scratch.length)
    const count = preadv2(descriptor, vector, 1, position, RWF_NOWAIT)
    if (count === length) return count
    const isUncached = count >= 0 || koffi.errno() === constants.errno.EAGAIN
    return isUncached ? UNCACHED : other(descriptor, length, position)
  }
}
