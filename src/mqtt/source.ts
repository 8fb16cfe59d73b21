import {
  type ClientInstance,
  type PullResult,
  pause,
  pull,
  subscriptionStart,
  tagSubscription
} from '../client/parts.ts'
import { reasonOf } from '../platform/index.ts'
import { GATEWAY_GROUP, type MessageQueue } from '../protocol/index.ts'
import { type MqttMessage, readMessage } from './message.ts'

/** Time that a broker holds a pull without messages, ms. */
const SUSPEND_MS = 15_000
const MESSAGES_PER_PULL = 1_024
const RETRY_MS = 100
/** Longest wait of a new subscriber for a source that is behind, ms. */
const CATCH_UP_WITHIN_MS = 2_000

/** Reader that has missed messages, and where it continues. */
interface Late {
  offset: number
  /** Whether the reader has no room at present. */
  isPaused: boolean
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
  readonly #late = new Map<Reader, Late>()
  /** Offset of the next message for readers that are not late. */
  position: number
  /** Messages of the last `fetch`, by offset. */
  #fetched = new Map<number, MqttMessage>()
  #isCatchingUp: boolean = false
  /** Subscribers that wait for `position` to reach an offset. */
  readonly #awaited = new Set<{ readonly offset: number; readonly reached: () => void }>()
  #closed: boolean = false

  constructor(queue: MessageQueue, position: number, host: SourceHost<Reader>) {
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
    this.#late.clear()
    for (const { reached } of this.#awaited) reached()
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
    if (offset >= this.position) this.#late.delete(reader)
    else this.#late.set(reader, { offset, isPaused, begins: null })
    if (!isPaused) this.#beginCatchUp()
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
    return late?.isPaused === false && offset >= (late.begins?.get(filter) ?? 0)
  }

  /** The reader has room again. */
  resume(reader: Reader): void {
    const late = this.#late.get(reader)
    if (late?.isPaused !== true) return
    late.isPaused = false
    this.#beginCatchUp()
  }

  forget(reader: Reader): void {
    this.#late.delete(reader)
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
    const { messages } = await this.#pullPast(offset)
    this.#fetched = new Map(messages.map(each => [each.queueOffset, readMessage(each)]))
    return this.#fetched.get(offset) ?? null
  }

  async #follow(): Promise<void> {
    while (!this.#closed) {
      const result = await this.#patiently(() => this.#pull(this.position, SUSPEND_MS), NOTHING)
      for (const stored of result.messages) {
        if (this.#closed) return
        this.position = stored.queueOffset + 1
        this.#handle(() => this.#host.arrived(this, stored.queueOffset, readMessage(stored)))
      }
      this.position = result.nextOffset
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

  #beginCatchUp(): void {
    if (this.#isCatchingUp) return
    this.#isCatchingUp = true
    void this.#catchUp().finally(() => {
      this.#isCatchingUp = false
    })
  }

  async #catchUp(): Promise<void> {
    for (;;) {
      const offset = this.#earliest()
      if (offset === null || this.#closed) return
      const { messages, nextOffset } = await this.#pullPast(offset)
      // A queue that was made anew has nothing left of what was missed.
      const end = nextOffset > offset ? Math.min(nextOffset, this.position) : this.position
      // A reader that has come meanwhile, with an earlier offset, is for the next round.
      const isServed = (late: Late): boolean => !late.isPaused && late.offset >= offset
      for (const stored of messages) {
        const at = stored.queueOffset
        if (at >= end) break
        const wants = (reader: Reader): boolean => {
          const late = this.#late.get(reader)
          if (late === undefined || !isServed(late) || late.offset > at) return false
          // A session that is stored while it takes the message must not get it again.
          late.offset = at + 1
          return true
        }
        const full = (reader: Reader): void => {
          const late = this.#late.get(reader)
          if (late === undefined) return
          late.offset = at
          late.isPaused = true
        }
        this.#handle(() => this.#host.missed(this, at, readMessage(stored), wants, full))
      }
      for (const [reader, late] of this.#late) {
        if (!isServed(late)) continue
        late.offset = Math.max(late.offset, end)
        if (late.offset >= this.position) this.#late.delete(reader)
      }
    }
  }

  /** Returns the first offset that a reader with room has missed; null if there is none. */
  #earliest(): number | null {
    let earliest = Number.POSITIVE_INFINITY
    for (const { offset, isPaused } of this.#late.values())
      if (!isPaused) earliest = Math.min(earliest, offset)
    return earliest === Number.POSITIVE_INFINITY ? null : earliest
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
  #pullPast(offset: number): Promise<PullResult> {
    return this.#patiently(async () => {
      const result = await this.#pull(offset, 0)
      if (result.nextOffset === offset && offset < this.position)
        throw new Error(`the queue seems to end at ${offset}, before ${this.position}`)
      return result
    }, NOTHING)
  }

  /** Repeats a call until it succeeds. Resolves to `atEnd` if the source is closed. */
  async #patiently<T>(call: () => Promise<T>, atEnd: T): Promise<T> {
    const { platform, routes, logger } = this.#host.backend
    for (;;) {
      try {
        return await call()
      } catch (error) {
        if (this.#closed) return atEnd
        logger.debug('A queue cannot be read, trying again', {
          queue: this.key,
          reason: reasonOf(error)
        })
        await pause(platform.clock, RETRY_MS)
        await routes.refresh(this.queue.topic).catch(() => null)
      }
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
