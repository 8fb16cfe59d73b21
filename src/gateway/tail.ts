import type { MessageQueue } from '../client/index.ts'
import {
  type Backend,
  ITSELF,
  LEADER_WITHIN_MS,
  offsetByTime,
  type PulledReader,
  type PullResult,
  pullAs,
  queryBoundaryOffset,
  type Subscription,
  tagSubscription,
  withFailoverRetries
} from '../client/parts.ts'
import { pause, reasonOf } from '../platform/index.ts'
import { GATEWAY_GROUP, RequestCode } from '../protocol/index.ts'

/** Long polling timeout of a pull, ms. */
const SUSPEND_MS = 15_000
const MESSAGES_PER_PULL = 1_024
/**
 * Number of messages prefetched after a single requested one, because its reader often needs them
 * next.
 */
const READ_AHEAD = 32
/** Maximum number of concurrent pulls for single messages. */
const FETCHES_MAX = 8
const RETRY_MS = 100
/** An offset of another branch of the log is further than this from those of this one (R-F3). */
const BRANCH_DISTANCE = 1_000_000
/** Tolerated clock skew between gateways and brokers, ms. */
export const CLOCK_SLACK_MS = 10_000

/**
 * Resolves to the offset at which a subscription begins; see `Added.sinceMs`. Rejects with a
 * ClientError if no leader responds in time.
 */
export function startOffsetOf(
  backend: Backend,
  queue: MessageQueue,
  sinceMs: number | null,
  withinMs = LEADER_WITHIN_MS
): Promise<number> {
  return withFailoverRetries(backend, queue.topic, withinMs, () =>
    sinceMs === null
      ? queryBoundaryOffset(backend.actingFor(ITSELF), RequestCode.GET_MAX_OFFSET, queue)
      : offsetByTime(backend.actingFor(ITSELF), queue, Math.max(0, sinceMs - CLOCK_SLACK_MS))
  )
}

/**
 * Reads a queue once for all of its readers on this gateway, because a broker holds a limited
 * number of long polls. Readers that lag behind `position` read older messages without blocking the
 * others.
 */
export class Tail<Message extends { readonly queueOffset: number }> {
  readonly queue: MessageQueue
  /** Offset of the next new message. The owner advances it after delivering messages. */
  position: number
  readonly #backend: Backend
  readonly #read: PulledReader<Message>
  readonly #all: Subscription
  /** Monotonic time since which reads fail, ms; null if the last one succeeded. */
  #failingMs: number | null = null
  /** Callers of `messageAt` by offset, oldest first. */
  readonly #requested = new Map<number, ((message: Message | null) => void)[]>()
  /** The most recently requested offset. */
  #newest = 0
  /** Offsets that running pulls cover, `end` excluded. */
  readonly #fetching = new Set<{ readonly first: number; readonly end: number }>()
  /** Whether the next pull is for the newest caller. */
  #isNewestNext: boolean = false
  /** Messages of the last such pull. The reference is weak, because no share counts them. */
  #page: WeakRef<ReadonlyMap<number, Message>> | null = null
  #isClosed: boolean = false

  constructor(
    backend: Backend,
    queue: MessageQueue,
    position: number,
    read: PulledReader<Message>
  ) {
    this.#backend = backend
    this.#read = read
    this.queue = queue
    this.position = position
    this.#all = tagSubscription(queue.topic, '*', 0)
  }

  get isClosed(): boolean {
    return this.#isClosed || this.#backend.closed
  }

  /** How long all reads have failed, ms. */
  get failedForMs(): number {
    if (this.#failingMs === null) return 0
    return this.#backend.platform.clock.monotonicMs() - this.#failingMs
  }

  close(): void {
    this.#isClosed = true
  }

  /** Waits for messages at `position`. Resolves to null after a pause if that fails. */
  readNew(): Promise<PullResult<Message> | null> {
    // After a failure, do not long poll, or recovery would go unnoticed for a long time.
    const suspendMs = this.#failingMs === null ? SUSPEND_MS : 0
    return this.#tryOnce(() => this.#pull(this.position, MESSAGES_PER_PULL, this.#all, suspendMs))
  }

  /** Reads messages before `position`. Resolves to null after a pause if that fails. */
  readOld(
    offset: number,
    subscription = this.#all,
    maxMessages = MESSAGES_PER_PULL
  ): Promise<PullResult<Message> | null> {
    return this.#tryOnce(async () => {
      const result = await this.#pull(offset, maxMessages, subscription, 0)
      // While there is no leader, the responding member may not have them yet.
      if (result.nextOffset === offset && offset < this.position)
        throw new Error(`the queue seems to end at ${offset}, before ${this.position}`)
      return result
    })
  }

  /** Returns whether a fork may separate the offset from `position`. */
  isDistant(offset: number): boolean {
    return Math.abs(this.position - offset) >= BRANCH_DISTANCE
  }

  /**
   * Resolves to the offset, or to the lower one to which the broker moves its reader (R-F3).
   * Resolves to 0 if it is far ahead, and no leader confirms it in time: unlike a lagging reader,
   * its reader never pulls at that offset, and would drop all messages before it.
   */
  async resolveOffset(offset: number): Promise<number> {
    const { clock } = this.#backend.platform
    const deadlineMs = clock.monotonicMs() + LEADER_WITHIN_MS
    do {
      // The queue's end is no limit: after a fork, readers wait beyond it for the next message.
      const result = await this.readOld(offset, undefined, 1)
      if (result !== null) return Math.min(offset, result.nextOffset)
      if (this.isClosed || offset - this.position < BRANCH_DISTANCE) return offset
    } while (clock.monotonicMs() < deadlineMs)
    return 0
  }

  /** Resolves to one old message; null if it was deleted. Callers share their pulls. */
  async messageAt(offset: number): Promise<Message | null> {
    return (
      this.#page?.deref()?.get(offset) ??
      new Promise(resolve => {
        const others = this.#requested.get(offset)
        if (others !== undefined) return void others.push(resolve)
        this.#requested.set(offset, [resolve])
        this.#newest = offset
        // Concurrent callers share pulls.
        void Promise.resolve().then(() => this.#fetchRequested())
      })
    )
  }

  /** Resolves to the offset of the first message stored since that wall-clock time, ms. */
  async offsetAt(timeMs: number): Promise<number> {
    const query = (): Promise<number> => startOffsetOf(this.#backend, this.queue, timeMs, 0)
    return (await this.#retry(() => this.#tryOnce(query))) ?? 0
  }

  /**
   * Starts pulls alternately for the oldest and the newest caller, so that none has to wait for all
   * others.
   */
  #fetchRequested(): void {
    while (this.#fetching.size < FETCHES_MAX) {
      const offset =
        this.#isNewestNext && this.#needsFetch(this.#newest) ? this.#newest : this.#oldest()
      if (offset === null) return
      this.#isNewestNext = !this.#isNewestNext
      void this.#fetchAround(offset)
    }
  }

  /** Whether the offset is requested and no running pull covers it. */
  #needsFetch(offset: number): boolean {
    if (!this.#requested.has(offset)) return false
    for (const { first, end } of this.#fetching) if (first <= offset && offset < end) return false
    return true
  }

  #oldest(): number | null {
    for (const offset of this.#requested.keys()) if (this.#needsFetch(offset)) return offset
    return null
  }

  /** Reads a requested message, and nearby ones in the same pull. */
  async #fetchAround(offset: number): Promise<void> {
    let first = offset
    for (let at = offset - 1; at >= first - READ_AHEAD && offset - at < MESSAGES_PER_PULL / 2; at--)
      if (this.#needsFetch(at)) first = at
    let end = offset + READ_AHEAD
    for (let at = offset + 1; at <= end && end - first < MESSAGES_PER_PULL; at++)
      if (this.#needsFetch(at)) end = Math.min(at + READ_AHEAD, first + MESSAGES_PER_PULL)
    const range = { first, end }
    this.#fetching.add(range)
    const result = await this.#retry(() => this.readOld(first, this.#all, end - first))
    const page = new Map(result?.messages.map(message => [message.queueOffset, message]))
    this.#page = new WeakRef(page)
    for (const at of [first, ...page.keys()]) {
      for (const resolve of this.#requested.get(at) ?? []) resolve(page.get(at) ?? null)
      this.#requested.delete(at)
    }
    this.#fetching.delete(range)
    this.#fetchRequested()
  }

  #pull(
    offset: number,
    maxMessages: number,
    subscription: Subscription,
    suspendMs: number
  ): Promise<PullResult<Message>> {
    const { queue } = this
    const options = { group: GATEWAY_GROUP, queue, offset, maxMessages, subscription, suspendMs }
    return pullAs(this.#backend.actingFor(ITSELF), options, this.#read)
  }

  /** Retries a call until it has a result. Resolves to null if the tail is closed first. */
  async #retry<T>(call: () => Promise<T | null>): Promise<T | null> {
    for (;;) {
      const result = await call()
      if (result !== null || this.isClosed) return result
    }
  }

  async #tryOnce<T>(call: () => Promise<T>): Promise<T | null> {
    const { platform, routes, logger } = this.#backend
    try {
      const result = await call()
      this.#failingMs = null
      return result
    } catch (error) {
      if (this.#isClosed) return null
      this.#failingMs ??= platform.clock.monotonicMs()
      logger.debug('A queue cannot be read, trying again', {
        ...this.queue,
        reason: reasonOf(error)
      })
      await pause(platform.clock, RETRY_MS)
      await routes.refresh(this.queue.topic).catch(() => null)
      return null
    }
  }
}
