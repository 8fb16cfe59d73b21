import type { ReceivedMessage } from '../client/index.ts'
import { LEADER_WITHIN_MS } from '../client/parts.ts'
import {
  addToCount,
  type Clock,
  type Logger,
  LogOnce,
  partitionPoint,
  pause,
  type Timer
} from '../platform/index.ts'
import { FIRST_POSITION, javaHash } from '../protocol/index.ts'
import { BodyLoader, LOADED_MAX } from './memory/bodyLoader.ts'
import { FeedMemory, isEvicted } from './memory/feedMemory.ts'
import { LARGE_BYTES } from './memory/outputs.ts'
import type { SharedBytes } from './memory/sharedBytes.ts'
import type { Item, Origin } from './origin.ts'
import { PartReads } from './partReads.ts'

/** Number of buffered messages beyond which prefetching is of no use. */
const READY_MAX = 1_000
const READY_BYTES_MAX = 16 * 1024 * 1024
/**
 * Number of unmatched messages (which no consumer with capacity selects) above which a feed only
 * reads for a selector.
 */
const UNMATCHED_MAX = 10_000
/** Number of unmatched messages at which a feed starts reading faster for a selector. */
const SEARCH_FROM = 256
/**
 * Number of buckets that message group names are hashed into, a power of two. Each bucket goes to
 * one consumer.
 */
const GROUP_BUCKETS = 1_024

/** A client that receives messages from a feed. */
export interface Consumer {
  readonly isReady: boolean
  /** Whether it has credit, and will be ready when its output is written. */
  readonly isSending?: boolean
  /** The client's selector expression; empty for none. */
  readonly selector: string
  /** This consumer has rejected all waiting messages up to this stamp. The feed sets it. */
  seen: number
  matches(message: ReceivedMessage): boolean
  /** Returns whether it can send the message now. If not, it calls `Feed.offer` later. */
  hasMemory?(bytes: number): boolean
  take(item: Item): void
  /** Called when `Feed.drain` completes. */
  idle?(): void
}

export interface FeedOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly deliveries: SharedBytes
  /** Whether messages that match no selector are acknowledged, as in an unshared subscription. */
  readonly skipsUnmatched: boolean
  /** Number of deliveries after which a message is dead-lettered. */
  readonly deliveriesMax: number
  /**
   * Backoff after the first, second, … failed delivery, ms. The last value applies to all later
   * ones.
   */
  readonly pausesMs?: readonly number[]
  /** Returns a message's priority; higher ones go first. Default: the same for all. */
  readonly priorityOf?: (message: ReceivedMessage) => number
  /** Returns the name of a message's group, which stays with one consumer; null for none. */
  readonly groupOf?: (message: ReceivedMessage) => string | null
  /**
   * Returns how many messages the consumers can accept now. If set, the feed does not prefetch,
   * which leaves further messages to other gateways.
   */
  readonly consumerCapacity?: () => number
  /** Returns whether `matches` reads the message's body, which is then never evicted. */
  readonly needsBody?: (message: ReceivedMessage) => boolean
  /** Called when new messages are buffered that none of the consumers selects. */
  readonly onUnmatched?: () => void
  /** Called when a consumer has joined. */
  readonly joined?: () => void
  /** Called, possibly repeatedly, while there is capacity for messages from other gateways. */
  readonly onCapacity?: () => void
}

/**
 * Distributes the messages of a queue or subscription among this gateway's consumers: by priority,
 * then in store order. Requeued messages keep their position.
 */
export class Feed {
  readonly consumers = new Set<Consumer>()
  /** Consumers of the message groups. */
  readonly #owners = new Map<number, Consumer>()
  readonly #origin: Origin
  readonly #options: FeedOptions
  readonly opened: Promise<void>
  #ready: Item[] = []
  #readyBytes = 0
  #stamp = 0
  /** Stamp up to which `onUnmatched` has been notified. */
  #notified = 0
  #isClosed: boolean = false
  #acksOnClose: boolean = false
  readonly #reads: PartReads
  readonly #memory: FeedMemory
  readonly #loader: BodyLoader
  #isOffering: boolean = false
  /** Whether the last offer left a message that a ready consumer will get. */
  #isBlocked: boolean = false
  /**
   * The first `count` buffered messages have no stamp above `stamp`, so most consumers can skip
   * them.
   */
  #checked = { count: 0, stamp: 0 }
  /** Waiting messages that have failed, with the end of their pause. */
  readonly #paused = new Map<Item, Timer>()
  /** Number of these in each message group, whose other messages wait with them. */
  readonly #pausedGroups = new Map<number | null, number>()
  #isStopping: boolean = false
  readonly #fullWarning = new LogOnce()

  constructor(origin: Origin, options: FeedOptions) {
    this.#origin = origin
    this.#options = options
    const { clock, logger, consumerCapacity, deliveries } = options
    const memory = new FeedMemory(deliveries, options.needsBody)
    this.#memory = memory
    this.#loader = new BodyLoader({
      clock,
      origin,
      memory,
      isClosed: () => this.#isClosed,
      missing: item => {
        if (this.#extract(each => each === item, 1).length > 0) origin.released?.(item)
      },
      loaded: wasSkipped => {
        if (wasSkipped) this.#restamp(() => true)
        this.offer()
      }
    })
    this.#reads = new PartReads({
      clock,
      logger,
      memory,
      share: deliveries.share,
      isClosed: () => this.#isClosed,
      isFull: () => this.consumers.size === 0 || this.#isFull,
      isSearching: () => this.#isSearching,
      capacity: () => consumerCapacity && consumerCapacity() - this.#ready.length,
      itemOf: message => this.#itemOf(message),
      arrived: items => this.#arrived(items),
      offer: () => this.offer()
    })
    this.opened = origin.open(part => void this.#reads.follow(part))
    // Callers that await `opened` handle the failure.
    this.opened.catch(() => {})
  }

  /** Stops delivering and counting failures, because the gateway is closing all connections. */
  stop(): void {
    this.#isStopping = true
  }

  get byKey(): boolean {
    return this.#origin.byKey === true
  }

  /**
   * Releases all messages that no consumer holds. With `acksOnClose`, acknowledges them instead,
   * because they must not be delivered any more.
   */
  close(acksOnClose = false): void {
    this.#isClosed = true
    this.#acksOnClose = acksOnClose
    this.#reads.wake()
    this.#origin.close?.()
    for (const timer of this.#paused.values()) timer.cancel()
    for (const item of this.#ready) this.#releaseOrAck(item)
    this.#ready = []
  }

  #releaseOrAck(item: Item): void {
    this.#memory.remove(item)
    if (this.#acksOnClose) this.#origin.accepted?.(item)
    else this.#origin.released?.(item)
  }

  join(consumer: Consumer): void {
    this.consumers.add(consumer)
    this.#options.joined?.()
    this.offer()
  }

  leave(consumer: Consumer): void {
    this.consumers.delete(consumer)
    // Perhaps no other consumer selects the same messages.
    this.#notified = 0
    this.#checked.count = 0
    const groups = [...this.#owners].filter(([, owner]) => owner === consumer)
    for (const [group] of groups) this.#owners.delete(group)
    // Its message groups can now go to the other consumers.
    if (groups.length > 0) for (const other of this.consumers) other.seen = 0
  }

  accepted(item: Item): void {
    this.#memory.remove(item)
    this.#origin.accepted?.(item)
  }

  dead(item: Item): void {
    this.#memory.remove(item)
    this.#origin.dead?.(item)
  }

  /** Requeues messages that a consumer did not accept. `hasFailed` means that it had seen them. */
  requeue(items: readonly Item[], hasFailed: boolean): void {
    for (const item of items) {
      if (hasFailed) this.#countDelivery(item, true)
      if (this.#requeue(item) && hasFailed) this.#pause(item)
    }
    this.offer()
  }

  /**
   * Requeues the messages of a consumer whose connection ended. It may have seen any of them, but
   * only `inProgress` counts as failed, because the others may have been waiting in its buffer.
   */
  interrupted(items: readonly Item[], inProgress: Item | undefined): void {
    for (const item of items) {
      this.#countDelivery(item, item === inProgress)
      this.#requeue(item)
    }
    this.offer()
  }

  /** Counts a delivery. One that has not failed counts once, to mark the message as redelivered. */
  #countDelivery(item: Item, hasFailed: boolean): void {
    if (item.failures === 0 || (hasFailed && !this.#isStopping)) item.failures += 1
  }

  /** Returns whether the message was requeued locally. */
  #requeue(item: Item): boolean {
    if (item.failures >= this.#options.deliveriesMax) this.dead(item)
    else if (this.#isClosed) this.#releaseOrAck(item)
    else {
      this.#memory.assign(item, null)
      this.#insert(item)
      return true
    }
    return false
  }

  #pause(item: Item): void {
    const { clock, pausesMs = [] } = this.#options
    const pauseMs = pausesMs[Math.min(item.failures, pausesMs.length) - 1] ?? 0
    if (pauseMs === 0) return
    const { group } = item
    if (group !== null) addToCount(this.#pausedGroups, group, 1)
    const onBackoffEnd = (): void => {
      this.#paused.delete(item)
      if (group !== null) addToCount(this.#pausedGroups, group, -1)
      this.#restamp(each => each === item || (group !== null && each.group === group))
      this.offer()
    }
    this.#paused.set(item, clock.after(pauseMs, onBackoffEnd))
  }

  /** Makes the consumers consider messages again that they have skipped. */
  #restamp(wasSkipped: (item: Item) => boolean): void {
    this.#stamp += 1
    for (const item of this.#ready) if (wasSkipped(item)) item.stamp = this.#stamp
    this.#checked.count = 0
  }

  /** Delivers messages to ready consumers. Call it when a consumer gains capacity. */
  offer(): void {
    // A consumer may settle synchronously, which reenters this method.
    if (this.#isOffering) return
    this.#isOffering = true
    let readyConsumers = this.#readyConsumers
    const ready = this.#ready
    const { count, stamp } = this.#checked
    const from = readyConsumers.every(({ seen }) => seen >= stamp) ? count : 0
    let kept = from
    let at = from
    /** Consumers whose next message waits for memory or for its body. */
    const blocked: Consumer[] = []
    for (; at < ready.length && readyConsumers.length > 0; at++) {
      const item = ready[at]!
      const receiver = this.#receiverOf(item, readyConsumers)
      if (receiver === undefined && !(this.#options.skipsUnmatched && this.#isUnmatched(item))) {
        ready[kept++] = item
        continue
      }
      if (receiver !== undefined && !this.#prepare(receiver, at)) {
        blocked.push(receiver)
        readyConsumers = readyConsumers.filter(each => each !== receiver)
        at -= 1
        continue
      }
      this.#readyBytes -= item.message.storeSizeBytes
      if (receiver === undefined) this.accepted(item)
      else {
        // Move the consumer to the end, for round robin.
        this.consumers.delete(receiver)
        this.consumers.add(receiver)
        this.#memory.assign(item, receiver)
        receiver.take(item)
        if (!this.#memory.mayPrefetch) this.#memory.evict(item)
        readyConsumers = this.#readyConsumers
        if (blocked.length > 0)
          readyConsumers = readyConsumers.filter(each => !blocked.includes(each))
      }
    }
    ready.splice(kept, at - kept)
    if (readyConsumers.length > 0) this.#checked = { count: ready.length, stamp: this.#stamp }
    else this.#checked.count = from
    for (const consumer of readyConsumers) consumer.seen = this.#stamp
    this.#isOffering = false
    this.#isBlocked = blocked.length > 0
    this.#notify(this.#notified >= stamp ? from : 0)
    this.#reads.wake()
  }

  /** Returns whether the message at this index can be sent now. Reads its body if needed. */
  #prepare(receiver: Consumer, at: number): boolean {
    const item = this.#ready[at]!
    const { undecoded, storeSizeBytes } = item.message
    // The size of a compressed body is unknown, so it counts as large.
    if (receiver.hasMemory?.(storeSizeBytes + (undecoded ? LARGE_BYTES : 0)) === false) return false
    if (!isEvicted(item)) return true
    void this.#loader.load(this.#ready.slice(at, at + LOADED_MAX))
    return false
  }

  #receiverOf(item: Item, readyConsumers: readonly Consumer[]): Consumer | undefined {
    const { message, group, stamp } = item
    if (this.#loader.isUnreadable(item)) return undefined
    if (this.#paused.size > 0 && (this.#paused.has(item) || this.#pausedGroups.has(group)))
      return undefined
    const owner = group === null ? undefined : this.#owners.get(group)
    const others =
      owner?.matches(message) === true
        ? readyConsumers.filter(each => each === owner)
        : readyConsumers
    const receiver = others.find(each => stamp > each.seen && each.matches(message))
    if (group !== null && owner === undefined && receiver !== undefined)
      this.#owners.set(group, receiver)
    return receiver
  }

  /** `from` is the position of the first message that may be new. */
  #notify(from: number): void {
    const { onUnmatched, onCapacity } = this.#options
    if (onUnmatched !== undefined && this.consumers.size > 0) {
      const before = this.#notified
      this.#notified = this.#stamp
      if (this.#ready.slice(from).some(item => item.stamp > before && this.#isUnmatched(item)))
        onUnmatched()
    }
    if (onCapacity !== undefined && this.capacity > 0) onCapacity()
  }

  get #readyConsumers(): readonly Consumer[] {
    return this.#isStopping
      ? []
      : [...this.consumers].filter(each => each.isReady && this.#memory.admits(each))
  }

  /** Whether messages wait that none of the consumers selects. */
  get hasUnmatched(): boolean {
    return this.#ready.some(item => this.#isUnmatched(item))
  }

  /** Number of messages that other gateways may forward to this feed. */
  get capacity(): number {
    if (this.#readyConsumers.length === 0 || this.#readyBytes >= READY_BYTES_MAX) return 0
    if (!this.#memory.mayPrefetch) return Number(this.#memory.maySearch)
    return Math.max(0, READY_MAX - this.#ready.length)
  }

  #isUnmatched({ message }: Item): boolean {
    return ![...this.consumers].some(consumer => consumer.matches(message))
  }

  /**
   * Removes and returns messages for another gateway: those that match there, but no consumer here.
   */
  forward(isMatch: (message: ReceivedMessage) => boolean, countMax: number): readonly Item[] {
    const items = this.#extract(item => isMatch(item.message) && this.#isUnmatched(item), countMax)
    for (const item of items) this.#origin.forwarded?.(item)
    return items
  }

  /** Removes and returns waiting messages. */
  #extract(isMatch: (item: Item) => boolean, countMax: number): readonly Item[] {
    const passed = new Set<Item>()
    for (const item of this.#ready) {
      if (passed.size >= countMax) break
      if (isMatch(item)) passed.add(item)
    }
    this.#ready = this.#ready.filter(item => !passed.has(item))
    this.#checked.count = 0
    for (const item of passed) {
      this.#readyBytes -= item.message.storeSizeBytes
      this.#memory.remove(item)
    }
    this.#reads.wake()
    return [...passed]
  }

  /** Accepts messages that another gateway has forwarded. */
  take(messages: readonly ReceivedMessage[]): void {
    this.#origin.taken?.(messages)
    this.#arrived(messages.map(message => this.#itemOf(message)))
  }

  /**
   * Calls the consumer's `idle` as soon as all existing messages are read. It does not wait for
   * producers to pause, and waits for an unreadable part only as long as an election takes.
   */
  async drain(consumer: Consumer): Promise<void> {
    const { clock } = this.#options
    const sinceMs = clock.monotonicMs()
    for (;;) {
      this.offer()
      const isRead =
        this.#origin.ends === true
          ? this.#reads.haveEnded && !this.#loader.isRetryingWithin(Number.POSITIVE_INFINITY)
          : this.#reads.areRead(sinceMs) && !this.#loader.isRetryingWithin(LEADER_WITHIN_MS)
      const isDone = consumer.isReady ? isRead && !this.#isBlocked : consumer.isSending !== true
      if (isDone || this.#isClosed) break
      await pause(clock, 10)
    }
    consumer.idle?.()
  }

  #insert(item: Item): void {
    const at = partitionPoint(this.#ready.length, index => !isBefore(item, this.#ready[index]!))
    this.#checked.count = Math.min(this.#checked.count, at)
    this.#stamp += 1
    item.stamp = this.#stamp
    this.#ready.splice(at, 0, item)
    this.#readyBytes += item.message.storeSizeBytes
  }

  /** Whether many buffered messages do not match a consumer's selector. */
  get #isSearching(): boolean {
    const isMany = this.#ready.length >= SEARCH_FROM || this.#readyBytes >= READY_BYTES_MAX
    return isMany && this.#readyConsumers.some(({ selector }) => selector !== '')
  }

  get #isFull(): boolean {
    const { length } = this.#ready
    // A key buffered here is unavailable to idle consumers of other gateways.
    if (this.#readyConsumers.length === 0 || this.#isBlocked)
      return (
        this.byKey ||
        !this.#memory.mayPrefetch ||
        length >= READY_MAX ||
        this.#readyBytes >= READY_BYTES_MAX
      )
    // Messages that stay buffered although a consumer has capacity match no selector, or have
    // failed.
    const { maySearch } = this.#memory
    if (length === 0 || (length < UNMATCHED_MAX && maySearch)) {
      this.#fullWarning.reset()
      return false
    }
    if (!this.#isSearching) return true
    if (maySearch) return false
    if (this.#fullWarning.isFirst())
      this.#options.logger.warn(
        'LMQ6101: A selector is stalled: consume the messages that it does not match',
        {
          topic: this.#ready[0]?.message.topic,
          onUnmatched: length
        }
      )
    return true
  }

  #itemOf(message: ReceivedMessage): Item {
    const { groupOf, priorityOf } = this.#options
    const name = this.byKey ? null : (groupOf?.(message) ?? null)
    const item = {
      message,
      priority: priorityOf?.(message) ?? 0,
      group: name === null ? null : javaHash(name) & (GROUP_BUCKETS - 1),
      ...positionOf(message),
      failures: message.reconsumeTimes,
      stamp: 0
    }
    this.#memory.add(item)
    return item
  }

  #arrived(items: readonly Item[]): void {
    for (const item of items) {
      if (this.#isClosed) this.#releaseOrAck(item)
      else this.#insert(item)
    }
    this.offer()
    this.#memory.trim(items)
  }
}

/**
 * Returns where the message was first stored, because a message that a gateway released is stored
 * again.
 */
function positionOf(message: ReceivedMessage): { storedMs: number; position: number } {
  const [storedMs = 0, position = 0] =
    message.properties.get(FIRST_POSITION)?.split(' ').map(Number) ?? []
  return storedMs > 0 && position >= 0
    ? { storedMs, position }
    : { storedMs: message.storeTimestamp, position: message.commitLogOffset }
}

function isBefore(a: Item, b: Item): boolean {
  if (a.priority !== b.priority) return a.priority > b.priority
  return a.storedMs === b.storedMs ? a.position < b.position : a.storedMs < b.storedMs
}
