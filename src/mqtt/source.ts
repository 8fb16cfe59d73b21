import {
  type ClientInstance,
  type PullResult,
  patiently,
  pause,
  pull,
  type ReceivedMessage,
  subscriptionStart,
  tagSubscription
} from '../client/parts.ts'
import { reasonOf } from '../platform/index.ts'
import { GATEWAY_GROUP, type MessageQueue } from '../protocol/index.ts'
import type { CatchUp, Part } from './catchUp.ts'
import { type Merge, ORDER_WITHIN_MS } from './merge.ts'
import { type MqttMessage, readMessage } from './message.ts'

/** Time that a broker holds a pull without messages, ms. */
const SUSPEND_MS = 15_000
const MESSAGES_PER_PULL = 1_024
const RETRY_MS = 100
/** Longest wait of a new subscriber for a source that is behind, ms. */
const CATCH_UP_WITHIN_MS = 2_000

/** Parts that the queues of one broker group share, because they are in one log. */
export interface Lane<Reader> {
  readonly merge: Merge
  readonly catchUp: CatchUp<Reader>
}

/** Reader that has missed messages, and where it continues. */
interface Late {
  offset: number
  /** Offset at which a subscription begins that is newer than the reader's delay, by filter. */
  begins: Map<string, number> | null
}

export interface SourceHost<Reader> {
  readonly backend: ClientInstance
  /** Passes a new message to all readers, except for late ones. */
  arrived(source: Source<Reader>, offset: number, message: MqttMessage): void
  /**
   * Passes a message to those readers that `wants` names. Calls `full` for each that had no room
   * for it.
   */
  missed(
    source: Source<Reader>,
    offset: number,
    message: MqttMessage,
    wants: (reader: Reader) => boolean,
    full: (reader: Reader) => void
  ): void
}

/**
 * Reads a RocketMQ queue once for all subscribers of this gateway. A reader that cannot follow has
 * a position of its own and holds nobody up; late readers are served together.
 */
export class Source<Reader> {
  readonly queue: MessageQueue
  /** Name in stored sessions. */
  readonly key: string
  readonly #host: SourceHost<Reader>
  readonly #lane: Lane<Reader>
  readonly #late = new Map<Reader, Late>()
  /** Offset of the next message for readers that are not late. */
  position: number
  /** Messages of the last `fetch`, by offset. */
  #fetched = new Map<number, MqttMessage>()
  /** Monotonic time since which reads fail, ms; null if the last one succeeded. */
  #failingMs: number | null = null
  /** Subscribers that wait for `position` to reach an offset. */
  readonly #awaited = new Set<{ readonly offset: number; readonly reached: () => void }>()
  #closed: boolean = false

  constructor(queue: MessageQueue, position: number, host: SourceHost<Reader>, lane: Lane<Reader>) {
    this.#lane = lane
    this.queue = queue
    this.key = `${queue.topic} ${queue.brokerName} ${queue.queueId}`
    this.position = position
    this.#host = host
  }

  start(): void {
    void this.#follow()
  }

  close(): void {
    this.#closed = true
    for (const reader of this.#late.keys()) this.forget(reader)
    this.#lane.merge.moved()
    for (const { reached } of this.#awaited) reached()
  }

  /** Whether other queues no longer wait for this one. */
  get isStuck(): boolean {
    if (this.#closed || this.#failingMs === null) return this.#closed
    return this.#host.backend.platform.clock.monotonicMs() - this.#failingMs > ORDER_WITHIN_MS
  }

  isLate(reader: Reader): boolean {
    return this.#late.size > 0 && this.#late.has(reader)
  }

  /** Returns the offset up to which the reader was offered everything. */
  positionOf(reader: Reader): number {
    return this.#late.get(reader)?.offset ?? this.position
  }

  /** Lets the reader continue at `offset`, at once or when it calls `resume`. */
  continueAt(reader: Reader, offset: number, isPaused: boolean): void {
    if (offset >= this.position || this.#closed) {
      this.forget(reader)
      return
    }
    this.#fallBehind(reader, offset)
    if (isPaused) this.#lane.catchUp.pause(reader)
    else this.resume(reader)
  }

  /** Lets a new message wait if the reader is late in another queue. Returns whether it does. */
  defers(reader: Reader, offset: number): boolean {
    const isLate = this.#lane.catchUp.isLate(reader)
    if (isLate) this.#fallBehind(reader, offset)
    return isLate
  }

  #fallBehind(reader: Reader, offset: number): void {
    this.#late.set(reader, { offset, begins: null })
    this.#lane.catchUp.add(reader, this)
  }

  /** Notes that a late reader was offered everything before `offset`. */
  advance(reader: Reader, offset: number): void {
    const late = this.#late.get(reader)
    if (late === undefined) return
    late.offset = Math.max(late.offset, offset)
    if (late.offset >= this.position) this.forget(reader)
  }

  /** Keeps older messages from a new subscription of a late reader. */
  subscribed(reader: Reader, filter: string): void {
    const late = this.#late.get(reader)
    if (late === undefined) return
    late.begins ??= new Map()
    late.begins.set(filter, this.position)
  }

  /** Whether a late reader with room waits for this offset, for a subscription that is older. */
  hasMissed(reader: Reader, filter: string, offset: number): boolean {
    const late = this.#late.get(reader)
    if (late === undefined || !this.#lane.catchUp.hasRoom(reader)) return false
    return offset >= late.offset && offset >= (late.begins?.get(filter) ?? 0)
  }

  /** The reader has room again. */
  resume(reader: Reader): void {
    this.#lane.catchUp.resume(reader)
  }

  forget(reader: Reader): void {
    if (this.#late.delete(reader)) this.#lane.catchUp.remove(reader, this)
  }

  /** Resolves to the offset after the last stored message; 0 if no leader tells it in time. */
  end(): Promise<number> {
    const { backend } = this.#host
    const ask = (): Promise<number> => subscriptionStart(backend, this.queue, null)
    return patiently(backend, this.queue.topic, ORDER_WITHIN_MS, ask).catch(() => 0)
  }

  /** Resolves to the offset of the first message stored at that wall-clock time or later, ms. */
  offsetAt(timeMs: number): Promise<number> {
    return this.#patiently(() => subscriptionStart(this.#host.backend, this.queue, timeMs), 0)
  }

  /**
   * Resolves when everything that was stored before the call was passed on. Gives up after a while:
   * subscribers may get older messages then, but need not wait for a broker.
   */
  async caughtUp(): Promise<void> {
    const { backend } = this.#host
    const end = await subscriptionStart(backend, this.queue, null).catch(() => 0)
    if (end <= this.position) return
    await new Promise<void>(resolve => {
      const reached = (): void => {
        timer.cancel()
        this.#awaited.delete(awaited)
        resolve()
      }
      const awaited = { offset: end, reached }
      const timer = backend.platform.clock.after(CATCH_UP_WITHIN_MS, reached)
      this.#awaited.add(awaited)
    })
  }

  /** Returns a single message; null if it was deleted. */
  async fetch(offset: number): Promise<MqttMessage | null> {
    const known = this.#fetched.get(offset)
    if (known !== undefined) return known
    const { messages } = await this.#patiently(() => this.#pullPast(offset), NOTHING)
    this.#fetched = new Map(messages.map(each => [each.queueOffset, readMessage(each)]))
    return this.#fetched.get(offset) ?? null
  }

  async #follow(): Promise<void> {
    while (!this.#closed) {
      const result = await this.#patiently(
        // A pull that is held would not show for long that the queue can be read again.
        () => this.#pull(this.position, this.#failingMs === null ? SUSPEND_MS : 0),
        NOTHING
      )
      await this.#lane.merge.pass(this, result.messages)
      if (this.#closed) return
      this.position = result.nextOffset
      this.#lane.merge.moved()
      for (const { offset, reached } of this.#awaited) if (offset <= this.position) reached()
    }
  }

  /** Passes a message on. Its failure must not end the reading of all others. */
  #handle(pass: () => void): void {
    try {
      pass()
    } catch (error) {
      const { logger } = this.#host.backend
      logger.error('A message could not be passed on', { queue: this.key, error })
    }
  }

  /** Passes on a new message. */
  pass(stored: ReceivedMessage): void {
    if (this.#closed) return
    this.position = stored.queueOffset + 1
    this.#handle(() => this.#host.arrived(this, stored.queueOffset, readMessage(stored)))
  }

  /** Passes on a message to the late readers that wait for it, if `isServed` names them. */
  passMissed(stored: ReceivedMessage, isServed: (reader: Reader) => boolean): void {
    const at = stored.queueOffset
    const { catchUp } = this.#lane
    const wants = (reader: Reader): boolean => {
      const late = this.#late.get(reader)
      if (late === undefined || late.offset > at) return false
      if (!catchUp.hasRoom(reader) || !isServed(reader)) return false
      // A session that is stored while it takes the message must not get it again.
      late.offset = at + 1
      return true
    }
    const full = (reader: Reader): void => {
      const late = this.#late.get(reader)
      if (late === undefined) return
      late.offset = at
      catchUp.pause(reader)
    }
    this.#handle(() => this.#host.missed(this, at, readMessage(stored), wants, full))
  }

  /** Reads messages that this source has passed. Resolves to null after a pause if that fails. */
  async readPast(offset: number): Promise<Part | null> {
    const result = await this.#once(() => this.#pullPast(offset))
    if (result === null) return null
    const { messages, nextOffset } = result
    // A queue that was made anew has nothing left of what was missed.
    return { offset, messages, nextOffset: nextOffset > offset ? nextOffset : this.position }
  }

  #pull(offset: number, suspendMs: number): Promise<PullResult> {
    return pull(this.#host.backend, {
      group: GATEWAY_GROUP,
      queue: this.queue,
      offset,
      maxMessages: MESSAGES_PER_PULL,
      subscription: tagSubscription(this.queue.topic, '*', 0),
      suspendMs
    })
  }

  /**
   * Reads messages that this source has passed. While there is no leader, the member that answers
   * may not know them yet: it says that there is nothing new.
   */
  async #pullPast(offset: number): Promise<PullResult> {
    const result = await this.#pull(offset, 0)
    if (result.nextOffset === offset && offset < this.position)
      throw new Error(`the queue seems to end at ${offset}, before ${this.position}`)
    return result
  }

  /** Repeats a call until it succeeds. Resolves to `atEnd` if the source is closed. */
  async #patiently<T>(call: () => Promise<T>, atEnd: T): Promise<T> {
    for (;;) {
      const result = await this.#once(call)
      if (result !== null || this.#closed) return result ?? atEnd
    }
  }

  /** Resolves to null if the call fails, after a pause. */
  async #once<T>(call: () => Promise<T>): Promise<T | null> {
    const { platform, routes, logger } = this.#host.backend
    try {
      const result = await call()
      this.#failingMs = null
      return result
    } catch (error) {
      if (this.#closed) return null
      this.#failingMs ??= platform.clock.monotonicMs()
      const reason = reasonOf(error)
      logger.debug('A queue cannot be read, trying again', { queue: this.key, reason })
      await pause(platform.clock, RETRY_MS)
      await routes.refresh(this.queue.topic).catch(() => null)
      return null
    }
  }
}

const NOTHING: PullResult = {
  status: 'noNewMessage',
  messages: [],
  nextOffset: 0,
  minOffset: 0,
  maxOffset: 0,
  suggestedBrokerId: 0
}
