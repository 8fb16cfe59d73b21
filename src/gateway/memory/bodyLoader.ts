import { type Clock, pause } from '../../platform/index.ts'
import type { Item, Origin } from '../origin.ts'
import { type FeedMemory, isEvicted } from './feedMemory.ts'

const RETRY_MS = 200
/** Maximum messages and bytes that are read together, unless the first message is larger. */
export const LOADED_MAX = 32
const LOADED_BYTES_MAX = 512 * 1024

interface BodyLoaderHost {
  readonly clock: Clock
  readonly origin: Origin
  readonly memory: FeedMemory
  isClosed(): boolean
  /** Called for a message that the brokers no longer return. */
  missing(item: Item): void
  /** Called when deliveries can continue. `wasSkipped`: whether `isUnreadable` has ended. */
  loaded(wasSkipped: boolean): void
}

/** Reads the evicted bodies of a feed again. */
export class BodyLoader {
  /** Whether the feed waits for a read. It does not wait for retries. */
  #isLoading: boolean = false
  readonly #host: BodyLoaderHost
  /** Broker groups whose read is being retried, with the monotonic time of its failure, ms. */
  readonly #unreadable = new Map<string, number>()

  constructor(host: BodyLoaderHost) {
    this.#host = host
  }

  /** Returns whether the message must wait for its broker group, while those of others pass. */
  isUnreadable({ message }: Item): boolean {
    return this.#unreadable.size > 0 && this.#unreadable.has(message.queue.brokerName)
  }

  /** Returns whether a read is being retried that first failed less than `ms` ago. */
  isRetryingWithin(ms: number): boolean {
    const nowMs = this.#host.clock.monotonicMs()
    return [...this.#unreadable.values()].some(failedMs => nowMs - failedMs < ms)
  }

  /** Reads the body of the first message, and of as many others as fit into memory. */
  async load(next: readonly Item[]): Promise<void> {
    if (this.#isLoading) return
    this.#isLoading = true
    const host = this.#host
    const { brokerName } = next[0]!.message.queue
    let leftBytes = Math.min(host.memory.freeBytes, LOADED_BYTES_MAX)
    const items = next.filter((item, at) => {
      if (!isEvicted(item) || item.message.queue.brokerName !== brokerName) return false
      leftBytes -= item.message.storeSizeBytes
      return at === 0 || leftBytes >= 0
    })
    const [isRead] = await Promise.all(items.map(item => this.#tryRead(item)))
    this.#isLoading = false
    if (!isRead) {
      this.#unreadable.set(brokerName, host.clock.monotonicMs())
      host.loaded(false)
      do await pause(host.clock, RETRY_MS)
      while (!host.isClosed() && !(await this.#tryRead(items[0]!)))
      this.#unreadable.delete(brokerName)
    }
    host.loaded(!isRead)
    host.memory.trim(items)
  }

  async #tryRead(item: Item): Promise<boolean> {
    const { origin, memory, missing } = this.#host
    const copy = await origin.reread(item.message).catch(() => undefined)
    if (copy === undefined) return false
    // After a fork or a topic's deletion, another message can have its position.
    if (copy?.bodyCrc === item.message.bodyCrc) memory.restore(item, copy)
    else missing(item)
    return true
  }
}
