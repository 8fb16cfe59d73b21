import type { ReceivedMessage } from '../client/index.ts'
import { LEADER_WITHIN_MS } from '../client/parts.ts'
import { type Clock, type Logger, pause, reasonOf } from '../platform/index.ts'
import type { OriginPart } from './origin.ts'

const RETRY_MS = 200
/** Time after which a read that waits for new messages means that nothing is there, ms. */
const NOTHING_MS = 100
/** Longest time for which a read reserves room, ms: a silent broker must not stop the others. */
const RESERVE_MS = 500
/** Messages of a read that may have left others behind. */
const READ_FULL = 32

/** State of a part's last read. Times are monotonic, ms. */
interface Read {
  begunMs: number
  /** Begin of the last read that found the end. */
  endSeenMs: number
  /** Time from which on a drain does not wait for this part. */
  quietMs: number
  /** Room of the consumers that is kept for its messages. */
  reserved: number
}

/** The feed for which parts are read. */
export interface PartReadsHost {
  readonly clock: Clock
  readonly logger: Logger
  isClosed(): boolean
  /** Whether it takes no more messages now. */
  isFull(): boolean
  /** See `Wish`. */
  isSearching(): boolean
  /** Returns how many more messages the consumers would take; undefined if it reads ahead. */
  room(): number | undefined
  arrived(messages: readonly ReceivedMessage[]): void
  /** See `Feed.offer`. */
  offer(): void
}

/** Reads the parts of an origin side by side, while their feed has room. */
export class PartReads {
  readonly #host: PartReadsHost
  readonly #reads = new Set<Read>()
  #waiting: (() => void)[] = []

  constructor(host: PartReadsHost) {
    this.#host = host
  }

  /** Whether all parts have ended. */
  get areOver(): boolean {
    return this.#reads.size === 0
  }

  /** Whether each part has found its end since that monotonic time, or is no longer waited for. */
  areRead(sinceMs: number): boolean {
    const nowMs = this.#host.clock.monotonicMs()
    return [...this.#reads].every(
      ({ endSeenMs, quietMs }) => endSeenMs >= sinceMs || nowMs > quietMs
    )
  }

  /** Room of the consumers that reads under way may fill. */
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
    const quietMs = clock.monotonicMs() + NOTHING_MS
    const read = { begunMs: 0, endSeenMs: Number.NEGATIVE_INFINITY, quietMs, reserved: 0 }
    this.#reads.add(read)
    const release = (untilMs: number): void => {
      if (read.reserved > 0) this.wake()
      read.reserved = 0
      read.quietMs = untilMs
    }
    const waits = (): void => release(clock.monotonicMs() + NOTHING_MS)
    /** End of the patience with reads that fail; null if the last one succeeded. */
    let patienceMs: number | null = null
    while (!host.isClosed()) {
      const room = host.room()
      const countMax = room === undefined ? undefined : room - this.#reserved
      if (host.isFull() || (countMax ?? 1) <= 0) {
        // Clients also get room when messages of other feeds end, which nobody tells this one.
        const timer = room === undefined ? null : clock.after(RETRY_MS, () => host.offer())
        await new Promise<void>(resolve => this.#waiting.push(resolve))
        timer?.cancel()
        continue
      }
      read.begunMs = clock.monotonicMs()
      read.quietMs = patienceMs ?? read.begunMs + LEADER_WITHIN_MS
      // Only messages that came back are read in larger numbers.
      read.reserved = Math.min(countMax ?? 0, READ_FULL)
      try {
        const messages = await part.read({ isSearching: host.isSearching(), countMax, waits })
        if (messages === null) break
        if (messages.length < READ_FULL) read.endSeenMs = read.begunMs
        patienceMs = null
        release(read.begunMs + NOTHING_MS)
        host.arrived(messages)
        // Parts that waited for room go first.
        if (room !== undefined) await Promise.resolve()
      } catch (error) {
        if (host.isClosed()) break
        patienceMs ??= clock.monotonicMs() + LEADER_WITHIN_MS
        release(patienceMs)
        logger.debug('A queue cannot be read, trying again', { reason: reasonOf(error) })
        await pause(clock, RETRY_MS)
      }
    }
    this.#reads.delete(read)
  }

  /** Lets the parts that wait for room look again. */
  wake(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const wake of waiting) wake()
  }
}
