import {
  type Clock,
  FairRate,
  getOrInsert,
  type MemoryShare,
  type Timer
} from '../platform/index.ts'
import type { QuotaLimits } from '../protocol/index.ts'

/** Memory of an account's waiting messages, above which further ones are rejected, bytes. */
const WAITING_BYTES_MAX = 32 * 1024 * 1024
/** An account may have this much waiting even if others have filled the share `input`, bytes. */
const WAITING_BYTES_MIN = 256 * 1024
/** Approximate bytes that a stored or waiting message has besides its content. */
const EXTRA_BYTES = 200
/** Maximum interval between checks of the limits, which may change, ms. */
const RECHECK_MS = 1_000

/** The dependencies of one account's rates. */
export interface RateSources {
  readonly clock: Clock
  limits(): QuotaLimits
  /** Returns how many there are. Each has a quota of its own. */
  brokerGroups(): number
  /** Counts the messages that wait for a send rate. */
  readonly input?: MemoryShare | undefined
}

interface Waiting {
  readonly bytes: number
  pass(): void
}

/** The sends to one topic while they must wait. */
interface WaitQueue {
  /** Oldest first. */
  readonly waiting: Set<Waiting>
  /** Monotonic time until which the brokers have throttled it, ms. */
  untilMs: number
  timer: Timer | null
}

/**
 * Makes one account's messages wait for its send rates, in order for each topic. The brokers count
 * the sends of all servers, but report an excess only after a whole request. The rates here keep
 * that request small.
 */
export class SendThrottle {
  readonly #sources: RateSources
  readonly #messages = new FairRate()
  readonly #bytes = new FairRate()
  readonly #queues = new Map<string, WaitQueue>()
  /** The limits in effect. */
  #applied = { messages: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY }
  #waitingBytes = 0
  #isStopped: boolean = false

  constructor(sources: RateSources) {
    this.#sources = sources
  }

  get hasWaiting(): boolean {
    return this.#waitingBytes > 0
  }

  /** Whether so many messages wait that further ones must be rejected. */
  get isFull(): boolean {
    const bytes = this.#waitingBytes
    return (
      bytes > WAITING_BYTES_MAX ||
      (bytes > WAITING_BYTES_MIN && this.#sources.input?.admits(bytes) === false)
    )
  }

  /** Counts a message. Returns null if it may be stored now, else resolves when it may. */
  admit(topic: string, contentBytes: number): Promise<void> | null {
    const isLimited = this.#applyLimits()
    if ((!isLimited && this.#queues.size === 0) || this.#isStopped) return null
    const bytes = contentBytes + EXTRA_BYTES
    if (!this.#queues.has(topic) && this.#take(topic, bytes) === 0) return null
    const queue = this.#queueOf(topic)
    this.#waitingBytes += bytes
    this.#sources.input?.forceAcquire(bytes)
    return new Promise(pass => {
      queue.waiting.add({ bytes, pass })
      if (queue.timer === null) this.#advance(topic, queue)
    })
  }

  /** Makes the messages to a topic wait, because a broker says so. */
  throttle(topic: string, ms: number): void {
    if (this.#isStopped) return
    this.#applyLimits()
    const queue = this.#queueOf(topic)
    queue.untilMs = Math.max(queue.untilMs, this.#sources.clock.monotonicMs() + ms)
    if (queue.timer === null) this.#advance(topic, queue)
  }

  /** Lets all messages pass from now on. */
  stop(): void {
    this.#isStopped = true
    for (const { waiting, timer } of this.#queues.values()) {
      timer?.cancel()
      for (const { pass } of waiting) pass()
    }
    this.#queues.clear()
    this.#sources.input?.release(this.#waitingBytes)
    this.#waitingBytes = 0
  }

  #queueOf(topic: string): WaitQueue {
    return getOrInsert(this.#queues, topic, () => ({ waiting: new Set(), untilMs: 0, timer: null }))
  }

  /** Lets the messages pass whose time has come. */
  #advance(topic: string, queue: WaitQueue): void {
    this.#applyLimits()
    let waitMs = Math.max(0, queue.untilMs - this.#sources.clock.monotonicMs())
    for (const next of queue.waiting) {
      waitMs ||= this.#take(topic, next.bytes)
      if (waitMs > 0) break
      queue.waiting.delete(next)
      this.#waitingBytes -= next.bytes
      this.#sources.input?.release(next.bytes)
      next.pass()
    }
    const delayMs = Math.min(Math.ceil(waitMs), RECHECK_MS)
    if (waitMs === 0) this.#queues.delete(topic)
    else queue.timer = this.#sources.clock.after(delayMs, () => this.#advance(topic, queue))
  }

  /** Counts a message and returns 0, or returns the time until the rates allow it, ms. */
  #take(topic: string, bytes: number): number {
    const nowMs = this.#sources.clock.monotonicMs()
    const waitMs = Math.max(
      this.#messages.waitMs(topic, nowMs, 1),
      this.#bytes.waitMs(topic, nowMs, bytes)
    )
    if (waitMs > 0) return waitMs
    this.#messages.useFor(topic, 1, nowMs)
    this.#bytes.useFor(topic, bytes, nowMs)
    return 0
  }

  /** Returns whether a rate is limited. A change ends all throttling, as it does at the brokers. */
  #applyLimits(): boolean {
    const limits = this.#sources.limits()
    const groups = this.#sources.brokerGroups()
    const messages = groups * (limits.sendMessagesPerSecond ?? Number.POSITIVE_INFINITY)
    const bytes = groups * (limits.sendBytesPerSecond ?? Number.POSITIVE_INFINITY)
    if (messages !== this.#applied.messages || bytes !== this.#applied.bytes) {
      this.#applied = { messages, bytes }
      this.#messages.limit(messages)
      this.#bytes.limit(bytes)
      for (const queue of this.#queues.values()) queue.untilMs = 0
    }
    return Number.isFinite(Math.min(messages, bytes))
  }
}
