import type { Backend, PullResult } from '../../client/parts.ts'
import { startOffsetOf, Tail } from '../../gateway/index.ts'
import { withUptimeTimeout } from '../../platform/index.ts'
import type { MessageQueue } from '../../protocol/index.ts'
import type { MqttMessage } from '../packets/message.ts'
import type { CatchUp, Part } from './catchUp.ts'
import { type Merge, ORDER_WITHIN_MS } from './merge.ts'
import { type PulledMessage, readPulled } from './pulled.ts'

/** Longest wait of a new subscriber for a stalled source, ms. */
const STALL_WAIT_MAX_MS = 2_000
/**
 * Longest wait for a source that is advancing, ms. The subscriber's other packets, including pings,
 * wait meanwhile.
 */
const CATCH_UP_MAX_MS = 6_000

/** Parts that the queues of one broker group share, because they are in one log. */
export interface GroupLog<Reader> {
  readonly merge: Merge
  readonly catchUp: CatchUp<Reader>
}

/** Reader that has missed messages, and where it continues. */
interface LagState {
  offset: number
  /** First offset for each filter that was subscribed while the reader lagged. */
  begins: Map<string, number> | null
}

export interface SourceHost<Reader> {
  readonly backend: Backend
  /** Delivers a new message to all readers that are not lagging. */
  arrived(source: Source<Reader>, offset: number, message: MqttMessage): void
  /** Whether a reader of `catchingUp` subscribes to the message. Default: true. */
  hasSubscriber?(source: Source<Reader>, message: MqttMessage): boolean
  /**
   * Delivers a message to the readers that `shouldDeliver` selects. Calls `full` for each that had
   * no capacity for it.
   */
  missed(
    source: Source<Reader>,
    offset: number,
    message: MqttMessage,
    shouldDeliver: (reader: Reader) => boolean,
    full: (reader: Reader) => void
  ): void
}

/**
 * Delivers a queue's messages to this gateway's subscribers, in order with those of other queues. A
 * reader that cannot keep up gets its own position. Such lagging (late) readers are served
 * together.
 */
export class Source<Reader> extends Tail<PulledMessage> {
  /** Name in stored sessions. */
  readonly key: string
  readonly #host: SourceHost<Reader>
  readonly #groupLog: GroupLog<Reader>
  readonly #lagging = new Map<Reader, LagState>()
  /** Offsets of readers that another gateway has served beyond `position`. */
  readonly #ahead = new Map<Reader, number>()
  /** Counts the readers that have caught up. */
  returns = 0
  /** Subscribers that wait for `position` to reach an offset. */
  readonly #offsetWaiters = new Set<{ readonly offset: number; readonly reached: () => void }>()

  constructor(
    queue: MessageQueue,
    position: number,
    host: SourceHost<Reader>,
    groupLog: GroupLog<Reader>
  ) {
    super(host.backend, queue, position, readPulled)
    this.#groupLog = groupLog
    this.key = `${queue.topic} ${queue.brokerName} ${queue.queueId}`
    this.#host = host
  }

  /** Delivers new messages until the source is closed. */
  async follow(): Promise<void> {
    // A variable of this loop would retain the messages during the next long poll.
    while (!this.isClosed) await this.#passNew()
  }

  async #passNew(): Promise<void> {
    // A variable for the result would retain the messages that the merge evicts.
    const nextOffset = await this.readNew().then(result => result && this.#merge(result))
    if (nextOffset === null || this.isClosed) return
    const isMovedBack = nextOffset < this.position
    this.position = nextOffset
    if (isMovedBack) this.#moveBack(nextOffset, nextOffset)
    for (const [reader, offset] of this.#ahead)
      if (isMovedBack || offset <= this.position) this.#ahead.delete(reader)
    this.#groupLog.merge.moved()
    for (const { offset, reached } of this.#offsetWaiters) if (offset <= this.position) reached()
  }

  /** Lets the lagging readers at `from` or later continue at `to`, as the broker demands. */
  #moveBack(from: number, to: number): void {
    for (const [reader, { offset }] of this.#lagging)
      if (offset >= from) this.continueAt(reader, to, false)
  }

  /** Resolves to the offset after the messages; null if not all of them were delivered. */
  #merge({ messages, nextOffset }: PullResult<PulledMessage>): Promise<number | null> {
    return this.#groupLog.merge
      .pass(this, messages)
      .then(isPassed => (isPassed ? nextOffset : null))
  }

  /** Resolves to at most `count` messages; to none if the read fails. */
  async reread(offset: number, count: number): Promise<readonly PulledMessage[]> {
    if (this.isClosed) return []
    return (await this.readOld(offset, undefined, count))?.messages ?? []
  }

  override close(): void {
    super.close()
    for (const reader of this.#lagging.keys()) this.removeReader(reader)
    this.#groupLog.merge.moved()
    for (const { reached } of this.#offsetWaiters) reached()
  }

  /** Whether other queues no longer wait for this one. */
  get isStuck(): boolean {
    return this.isClosed || this.failedForMs > ORDER_WITHIN_MS
  }

  /** Readers that lag in a queue of this broker group and are being served. */
  get catchingUp(): ReadonlySet<Reader> {
    return this.#groupLog.catchUp.served
  }

  /** Those of them that are offered missed messages at this moment. */
  get shift(): ReadonlySet<Reader> {
    return this.#groupLog.catchUp.shift
  }

  get hasLateReaders(): boolean {
    return this.#lagging.size > 0
  }

  get lateReaders(): Iterable<Reader> {
    return this.#lagging.keys()
  }

  isLate(reader: Reader): boolean {
    return this.#lagging.size > 0 && this.#lagging.has(reader)
  }

  /** Whether another gateway has offered the reader the message at this offset. */
  isAhead(reader: Reader, offset = this.position): boolean {
    return this.#ahead.size > 0 && offset < (this.#ahead.get(reader) ?? 0)
  }

  /** Returns the offset up to which the reader was offered everything. */
  positionOf(reader: Reader): number {
    return (
      this.#lagging.get(reader)?.offset ?? Math.max(this.#ahead.get(reader) ?? 0, this.position)
    )
  }

  /**
   * Resolves to the stored offset, or to 0 if the broker moves its reader back (R-F3). The session
   * may then lack any message of the queue.
   */
  async validateOffset(offset: number): Promise<number> {
    if (this.isValid(offset)) return offset
    return (await this.resolveOffset(offset)) < offset ? 0 : offset
  }

  /** Whether a stored offset needs no `validateOffset`. */
  isValid(offset: number): boolean {
    return offset <= this.position && !this.isDistant(offset)
  }

  /** Lets the reader continue at `offset`, at once or when it calls `resume`. */
  continueAt(reader: Reader, offset: number, isPaused: boolean): void {
    if (offset >= this.position || this.isClosed) {
      this.removeReader(reader)
      if (offset > this.position) this.#ahead.set(reader, offset)
      return
    }
    this.#fallBehind(reader, offset)
    if (isPaused) this.#groupLog.catchUp.pause(reader)
    else this.resume(reader)
  }

  /** Defers a new message if the reader lags in another queue. Returns whether it did. */
  defers(reader: Reader, offset: number): boolean {
    const isLate = this.#groupLog.catchUp.isLate(reader)
    if (isLate) this.#fallBehind(reader, offset)
    return isLate
  }

  #fallBehind(reader: Reader, offset: number): void {
    this.#lagging.set(reader, { offset, begins: null })
    this.#groupLog.catchUp.add(reader, this)
  }

  /** Records that a lagging reader was offered everything before `offset`. */
  advance(reader: Reader, offset: number): void {
    const late = this.#lagging.get(reader)
    if (late === undefined) return
    late.offset = Math.max(late.offset, offset)
    if (late.offset >= this.position) this.removeReader(reader)
  }

  /** Keeps a lagging reader's new subscription from receiving older messages. */
  subscribed(reader: Reader, filter: string): void {
    const late = this.#lagging.get(reader)
    if (late === undefined) return
    late.begins ??= new Map()
    late.begins.set(filter, this.position)
  }

  /**
   * Whether a lagging reader with capacity is waiting for this offset, for a subscription that
   * predates it.
   */
  hasMissed(reader: Reader, filter: string, offset: number): boolean {
    const late = this.#lagging.get(reader)
    if (late === undefined || !this.catchingUp.has(reader)) return false
    return offset >= late.offset && offset >= (late.begins?.get(filter) ?? 0)
  }

  /** Resumes a reader that has capacity again. */
  resume(reader: Reader): void {
    this.#groupLog.catchUp.resume(reader)
  }

  removeReader(reader: Reader): void {
    this.#ahead.delete(reader)
    if (!this.#lagging.delete(reader)) return
    this.returns += 1
    this.#groupLog.catchUp.remove(reader, this)
  }

  /** Resolves to the offset after the last stored message, or 0 if no leader responds in time. */
  end(): Promise<number> {
    return startOffsetOf(this.#host.backend, this.queue, null, ORDER_WITHIN_MS).catch(() => 0)
  }

  /**
   * Resolves when everything stored before the call has been delivered. Times out after a while:
   * subscribers may then receive older messages, but do not have to wait for a broker.
   */
  async caughtUp(): Promise<void> {
    const { backend } = this.#host
    const { clock } = backend.platform
    const end = await startOffsetOf(backend, this.queue, null, 0).catch(() => 0)
    if (end <= this.position) return
    const awaited = { offset: end, reached: (): void => {} }
    const reached = new Promise<void>(resolve => {
      awaited.reached = resolve
    })
    this.#offsetWaiters.add(awaited)
    const moving = withUptimeTimeout(clock, STALL_WAIT_MAX_MS, reached, () => this.position)
    await withUptimeTimeout(clock, CATCH_UP_MAX_MS, moving)
    this.#offsetWaiters.delete(awaited)
    // Cancels the inner timer if the outer one fired.
    awaited.reached()
  }

  /** Delivers a message. A failure must not stop the delivery of all others. */
  #runAndLogErrors(pass: () => void): void {
    try {
      pass()
    } catch (error) {
      const { logger } = this.#host.backend
      logger.error('LMQ6207: A message could not be delivered', { queue: this.key, error })
    }
  }

  /** Delivers a new message. */
  pass(stored: PulledMessage): void {
    if (this.isClosed) return
    this.position = stored.queueOffset + 1
    if (stored.isCopy) return
    this.#runAndLogErrors(() => this.#host.arrived(this, stored.queueOffset, stored))
  }

  /** Delivers a message to the lagging readers that wait for it and that `isServed` selects. */
  passMissed(stored: PulledMessage, isServed: (reader: Reader) => boolean): void {
    if (stored.isCopy) return
    const at = stored.queueOffset
    const { catchUp } = this.#groupLog
    const shouldDeliver = (reader: Reader): boolean => {
      const late = this.#lagging.get(reader)
      if (late === undefined || late.offset > at) return false
      if (!catchUp.served.has(reader) || !isServed(reader)) return false
      // A session that is stored while it takes the message must not get it again.
      late.offset = at + 1
      return true
    }
    const full = (reader: Reader): void => {
      const late = this.#lagging.get(reader)
      if (late === undefined) return
      late.offset = at
      catchUp.pause(reader)
    }
    this.#runAndLogErrors(() => this.#host.missed(this, at, stored, shouldDeliver, full))
  }

  /** Reads messages that this source has passed. Resolves to null after a pause if that fails. */
  async readPast(offset: number): Promise<Part | null> {
    const result = await this.readOld(offset)
    if (result === null) return null
    const { nextOffset } = result
    if (nextOffset < offset) {
      this.#moveBack(offset, nextOffset)
      return null
    }
    const last = result.messages.at(-1)
    // New messages may match subscriptions that are added before the part is served.
    const messages = result.messages.filter(
      stored =>
        stored === last || stored.queueOffset >= this.position || this.#hasSubscriber(stored)
    )
    const bytes = result.messages.reduce((sum, { storeSizeBytes }) => sum + storeSizeBytes, 0)
    return { offset, messages, bytes, nextOffset }
  }

  #hasSubscriber(stored: PulledMessage): boolean {
    let hasSubscriber = true
    this.#runAndLogErrors(() => {
      hasSubscriber = this.#host.hasSubscriber?.(this, stored) ?? true
    })
    return hasSubscriber
  }
}
