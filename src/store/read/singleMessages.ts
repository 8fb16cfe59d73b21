/**
 * Reads messages of the local log of which only the position is known, such as timers and the
 * results of a query. Concurrent calls become one list of ranges.
 */
import {
  BoundedMap,
  bufferLimit,
  type Clock,
  type MemoryBudget,
  MemoryReservation
} from '../../platform/index.ts'
import { getUint32, STORED_MESSAGE_FIXED_BYTES } from '../../protocol/index.ts'
import { findHeader, type LogReader } from '../../raft/index.ts'
import type { PageIndex } from '../pages/pageIndex.ts'
import type { PageReader } from '../pages/pageReader.ts'
import { isMessageAt } from '../storedMessageView.ts'
import { DeliveryPool, LARGE_MESSAGE_BYTES } from './deliveryPools.ts'

/** The first read covers this much, and the rest of the page. A longer message takes a second. */
const FIRST_READ_BYTES = 2048
/** A longer message is read only after the log has confirmed that it lies in one entry. */
const UNCHECKED_BYTES_MAX = 256 * 1024
/** Counted for each cached message in addition to its bytes. */
const CACHE_OVERHEAD_BYTES = 384
/** Limit of one list, which is read into one buffer. */
const LIST_BYTES_MAX = 1024 * 1024
/** All of these reads together take one turn among the accounts that pull. */
const OWNER = ''

interface PendingRange {
  readonly position: number
  readonly length: number
  resolve(bytes: Buffer | null): void
}

export interface SingleMessagesHost {
  readonly clock: Clock
  readonly memory: MemoryBudget
  readonly pages: PageIndex
  readonly pageReader: PageReader
  readonly entryBytesMax: number
  log(): LogReader
}

export class SingleMessages {
  readonly #host: SingleMessagesHost
  /** Order by key reads a message for its key, and again to deliver it. */
  readonly #cache = new BoundedMap<number, Buffer>(Number.POSITIVE_INFINITY)
  #cachedBytes = 0
  #pending: PendingRange[] = []

  constructor(host: SingleMessagesHost) {
    this.#host = host
  }

  /** Memory of the cached messages. */
  get memoryBytes(): number {
    return this.#cachedBytes
  }

  /** Returns the message if it was read a short while ago. */
  peek(position: number): Buffer | null {
    return this.#cache.get(position) ?? null
  }

  /**
   * Resolves to the message at a committed position; to null if none begins there, or if it is
   * longer than `bytesMax`. Rejects like `LogReader.read`.
   */
  async read(position: number, bytesMax = this.#host.entryBytesMax): Promise<Buffer | null> {
    const known = await this.load(position, bytesMax)
    if (known !== undefined) return known
    const log = this.#host.log()
    const head = await log.read(position, STORED_MESSAGE_FIXED_BYTES)
    const size = getUint32(head, 0)
    return size <= bytesMax && isMessageAt(head, 0, position)
      ? await this.#reserving(size, () => log.read(position, size))
      : null
  }

  /** As `read`, but resolves to undefined instead of reading a whole entry. */
  async load(position: number, bytesMax: number): Promise<Buffer | null | undefined> {
    const known = this.peek(position)
    if (known !== null) return known.length <= bytesMax ? known : null
    const log = this.#host.log()
    const start = position < log.cachedPosition ? await this.#readStart(position) : null
    if (start === null) return undefined
    const size = getUint32(start, 0)
    if (size > bytesMax || !isMessageAt(start, 0, position)) return null
    // A body may imitate a message, which must not extend into the next entry.
    const isLong = size > UNCHECKED_BYTES_MAX
    if (isLong && (await log.indexAt(position)) !== (await log.indexAt(position + size - 1)))
      return null
    const message = await this.#reserving(size, () => this.#readRest(position, size, start))
    if (message === null || (!isLong && findHeader(message, position) >= 0)) return undefined
    this.#addToCache(position, message)
    return message
  }

  /** Resolves to the first `length` bytes of a message. Rejects like `LogReader.read`. */
  async readHead(position: number, length: number): Promise<Buffer> {
    return (await this.#readRange(position, length)) ?? this.#host.log().read(position, length)
  }

  /** Reads a large message when there is memory. A caller that retains it must reserve it too. */
  #reserving<T>(size: number, read: () => Promise<T>): Promise<T> {
    if (size <= LARGE_MESSAGE_BYTES) return read()
    const owner = { connection: this, account: OWNER }
    const memory = new MemoryReservation(this.#host.memory.shares.deliveries, owner)
    const reading = memory.tryResize(size, DeliveryPool.lookup) ? read() : memory.wait().then(read)
    return reading.finally(() => memory.release())
  }

  async #readStart(position: number): Promise<Buffer | null> {
    const block = await this.#host.pages.load(position)
    if (block === null) return null
    const length = block.pageEnd(position + FIRST_READ_BYTES) - position
    return await this.#readRange(position, Math.max(length, STORED_MESSAGE_FIXED_BYTES))
  }

  async #readRest(position: number, size: number, start: Buffer): Promise<Buffer | null> {
    const restBytes = size - start.length
    const rest = restBytes > 0 ? await this.#readRange(position + start.length, restBytes) : start
    if (rest === null) return null
    // Not from the pool of small buffers, of which a cached message would retain a whole one.
    const message = Buffer.allocUnsafeSlow(size)
    start.copy(message)
    if (restBytes > 0) rest.copy(message, start.length)
    return message
  }

  /** Resolves to null if the page index cannot verify the range. */
  #readRange(position: number, length: number): Promise<Buffer | null> {
    return new Promise(resolve => {
      if (this.#pending.push({ position, length, resolve }) === 1)
        this.#host.clock.atTickEnd(() => void this.#readPending())
    })
  }

  async #readPending(): Promise<void> {
    const pending = this.#pending.sort((a, b) => a.position - b.position)
    this.#pending = []
    for (let next = 0; next < pending.length; ) {
      const list = { positions: [] as number[], lengths: [] as number[] }
      for (let i = next, sum = 0; i < pending.length && sum < LIST_BYTES_MAX; i++) {
        list.positions.push(pending[i]!.position)
        list.lengths.push(pending[i]!.length)
        sum += pending[i]!.length
      }
      const bytes = await this.#host.pageReader.read(list, 0, OWNER)
      if (bytes === null) pending[next++]!.resolve(null)
      for (let at = 0; bytes !== null && at < bytes.length; at += pending[next++]!.length)
        pending[next]!.resolve(bytes.subarray(at, at + pending[next]!.length))
    }
  }

  #addToCache(position: number, message: Buffer): void {
    if (this.#cache.has(position)) return
    this.#cache.set(position, message)
    this.#cachedBytes += message.length + CACHE_OVERHEAD_BYTES
    this.#cache.evictWhile(({ length }) => {
      if (this.#cachedBytes <= bufferLimit(this.#host.memory, 'singleMessages')) return false
      this.#cachedBytes -= length + CACHE_OVERHEAD_BYTES
      return true
    })
  }
}
