import type { ReceivedMessage } from '../client/index.ts'
import { LEADER_WITHIN_MS } from '../client/parts.ts'
import { type Clock, type Logger, type MemoryShare, pause, reasonOf } from '../platform/index.ts'
import { type FeedMemory, MESSAGE_BYTES } from './memory/feedMemory.ts'
import type { Item, OriginPart } from './origin.ts'

const RETRY_MS = 200
/** Time after which a waiting read is taken to mean that nothing is available, ms. */
const IDLE_AFTER_MS = 100
/**
 * Longest time for which a read reserves capacity, ms. An unresponsive broker must not block the
 * others.
 */
const RESERVE_MS = 500
/** A read that returns this many messages may have left more behind. */
const FULL_BATCH_SIZE = 32
const LARGE_BATCH_SIZE = 1_024
/** Fraction of a feed's free memory that one read may reserve. */
const RESERVED_FRACTION = 1 / 8

/** State of a part's last read. Times are monotonic, ms. */
interface Read {
  begunMs: number
  /** Start time of the last read that reached the end. */
  endSeenMs: number
  /** Time after which a drain no longer waits for this part. */
  quietMs: number
  /** Consumer capacity that is reserved for its messages. */
  reserved: number
  /** `FULL_BATCH_SIZE`, or less if memory was short. */
  fullCount: number
}

/** The feed for which parts are read. */
export interface PartReadsHost {
  readonly clock: Clock
  readonly logger: Logger
  readonly share: MemoryShare
  readonly memory: FeedMemory
  isClosed(): boolean
  /** Whether it currently accepts no more messages. */
  isFull(): boolean
  /** See `Demand`. */
  isSearching(): boolean
  /**
   * Returns how many more messages the consumers can accept, or undefined if the feed prefetches.
   */
  capacity(): number | undefined
  /** Returns the item of a new message, which `memory` counts. */
  itemOf(message: ReceivedMessage): Item
  arrived(items: readonly Item[]): void
  /** See `Feed.offer`. */
  offer(): void
}

/** Reads the parts of an origin concurrently while their feed has capacity. */
export class PartReads {
  readonly #host: PartReadsHost
  readonly #reads = new Set<Read>()
  readonly #waiting: (() => void)[] = []

  constructor(host: PartReadsHost) {
    this.#host = host
  }

  /** Whether all parts have ended. */
  get haveEnded(): boolean {
    return this.#reads.size === 0
  }

  /**
   * Whether each part has reached its end since that monotonic time, or is no longer waited for.
   */
  areRead(sinceMs: number): boolean {
    const nowMs = this.#host.clock.monotonicMs()
    return [...this.#reads].every(
      ({ endSeenMs, quietMs }) => endSeenMs >= sinceMs || nowMs > quietMs
    )
  }

  /** Consumer capacity reserved by reads in flight. */
  get #reserved(): number {
    const sinceMs = this.#host.clock.monotonicMs() - RESERVE_MS
    let count = 0
    for (const { begunMs, reserved } of this.#reads) if (begunMs > sinceMs) count += reserved
    return count
  }

  /** Reads a part until it ends or the feed is closed. */
  async follow(part: OriginPart): Promise<void> {
    const host = this.#host
    const { clock, logger } = host
    const quietMs = clock.monotonicMs() + IDLE_AFTER_MS
    const read = {
      begunMs: 0,
      endSeenMs: Number.NEGATIVE_INFINITY,
      quietMs,
      reserved: 0,
      fullCount: 0
    }
    this.#reads.add(read)
    const release = (untilMs: number): void => {
      if (read.reserved > 0) this.wake()
      read.reserved = 0
      read.quietMs = untilMs
    }
    const waits = (): void => release(clock.monotonicMs() + IDLE_AFTER_MS)
    /** Deadline for waiting on failing reads; null if the last one succeeded. */
    let deadlineMs: number | null = null
    while (!host.isClosed()) {
      const capacity = host.capacity()
      const countMax = capacity === undefined ? undefined : capacity - this.#reserved
      if (host.isFull() || (countMax ?? 1) <= 0) {
        // Poll, because clients also gain capacity and memory when messages of other feeds are
        // settled, and this feed is not notified.
        const polls = capacity !== undefined || !host.memory.mayPrefetch
        const timer = polls ? clock.after(RETRY_MS, () => host.offer()) : null
        await new Promise<void>(resolve => this.#waiting.push(resolve))
        timer?.cancel()
        continue
      }
      read.begunMs = clock.monotonicMs()
      read.quietMs = deadlineMs ?? read.begunMs + LEADER_WITHIN_MS
      // Only redelivered messages are read in larger batches.
      read.reserved = Math.min(countMax ?? 0, FULL_BATCH_SIZE)
      try {
        const items = await this.#read(part, read, countMax, waits)
        if (items === null) break
        if (items.length < read.fullCount) read.endSeenMs = read.begunMs
        deadlineMs = null
        release(read.begunMs + IDLE_AFTER_MS)
        // The emptied list retains no message while this loop waits.
        host.arrived(items.splice(0))
        // Parts that were waiting for capacity go first.
        if (capacity !== undefined) await Promise.resolve()
      } catch (error) {
        if (host.isClosed()) break
        deadlineMs ??= clock.monotonicMs() + LEADER_WITHIN_MS
        release(deadlineMs)
        logger.debug('A queue cannot be read, trying again', { reason: reasonOf(error) })
        await pause(clock, RETRY_MS)
      }
    }
    this.#reads.delete(read)
  }

  async #read(
    part: OriginPart,
    read: Read,
    countMax: number | undefined,
    waits: () => void
  ): Promise<Item[] | null> {
    const { share, memory, itemOf, isSearching } = this.#host
    const staged: Item[] = []
    let reservedBytes = 0
    read.fullCount = FULL_BATCH_SIZE
    const reserve = (batchMax = LARGE_BATCH_SIZE): number => {
      const fitting = (bytes: number): number =>
        Math.floor((bytes * RESERVED_FRACTION) / MESSAGE_BYTES)
      read.fullCount = Math.max(1, Math.min(fitting(share.available), FULL_BATCH_SIZE))
      const count = Math.min(Math.max(fitting(memory.freeBytes), read.fullCount), batchMax)
      reservedBytes += count * MESSAGE_BYTES
      share.forceAcquire(count * MESSAGE_BYTES)
      return count
    }
    const release = (): void => {
      share.release(reservedBytes)
      reservedBytes = 0
    }
    const stage = (messages: readonly ReceivedMessage[]): boolean => {
      const items = messages.map(itemOf)
      memory.trim(items)
      staged.push(...items)
      return memory.maySearch
    }
    try {
      const messages = await part.read({
        isSearching: isSearching(),
        countMax,
        waits: () => {
          release()
          waits()
        },
        reserve,
        stage
      })
      return messages === null ? null : staged.concat(messages.map(itemOf))
    } catch (error) {
      if (staged.length === 0) throw error
      return staged
    } finally {
      release()
    }
  }

  /** Wakes the parts that wait for capacity. */
  wake(): void {
    for (const wake of this.#waiting.splice(0)) wake()
  }
}
