import { type MessageQueue, queueKey, type ReceivedMessage } from '../client/index.ts'
import {
  type ClientInstance,
  pause,
  pull,
  type Subscription,
  tagSubscription
} from '../client/parts.ts'
import { reasonOf } from '../platform/index.ts'

/** Group for reading without a group. Brokers know its kind without a configuration. */
export const READING_GROUP = 'CID_RMQ_SYS_AMQP'
/** Time for which a broker holds a pull without messages, ms. */
const WAIT_MS = 15_000
const MESSAGES_PER_PULL = 256
const RETRY_MS = 200

/** Tag of readers that want all messages. */
const ALL = ''

type Resolve = (messages: readonly ReceivedMessage[]) => void

/**
 * Waits for new messages of queues, with one pull for each queue, however many read it: a broker holds
 * a limited number. Readers that are behind pull by themselves.
 */
export class Tails {
  readonly backend: ClientInstance
  readonly #tails = new Map<string, Tail>()

  constructor(backend: ClientInstance) {
    this.backend = backend
  }

  /** Returns the tail of a queue; it lasts while somebody waits there. */
  of(queue: MessageQueue): Tail {
    const key = queueKey(queue)
    let tail = this.#tails.get(key)
    if (tail === undefined) {
      tail = new Tail(this.backend, queue, () => this.#tails.delete(key))
      this.#tails.set(key, tail)
    }
    return tail
  }

  /** Ends the wait of a reader, if it waits. */
  leave(queue: MessageQueue, reader: TailReader): void {
    this.#tails.get(queueKey(queue))?.leave(reader)
  }
}

/** The end of a queue, where readers wait. */
class Tail {
  readonly #backend: ClientInstance
  readonly #queue: MessageQueue
  readonly #ended: () => void
  readonly #all: Subscription
  readonly #waiting = new Map<string, Map<TailReader, Resolve>>()
  /** Offset of the pull under way; null if there is none. */
  #position: number | null = null

  constructor(backend: ClientInstance, queue: MessageQueue, ended: () => void) {
    this.#backend = backend
    this.#queue = queue
    this.#ended = ended
    this.#all = tagSubscription(queue.topic, '*', 0)
  }

  /** Resolves to new messages for the reader; null if it is behind. */
  wait(reader: TailReader): Promise<readonly ReceivedMessage[]> | null {
    if (this.#position !== null && reader.offset < this.#position) return null
    return new Promise(resolve => {
      const others = this.#waiting.get(reader.tag)
      if (others === undefined) this.#waiting.set(reader.tag, new Map([[reader, resolve]]))
      else others.set(reader, resolve)
      if (this.#position === null) void this.#follow(reader.offset)
    })
  }

  leave(reader: TailReader): void {
    this.#take(reader)?.([])
  }

  #take(reader: TailReader): Resolve | undefined {
    const others = this.#waiting.get(reader.tag)
    const resolve = others?.get(reader)
    others?.delete(reader)
    if (others?.size === 0) this.#waiting.delete(reader.tag)
    return resolve
  }

  async #follow(begin: number): Promise<void> {
    const { platform, logger } = this.#backend
    this.#position = begin
    while (this.#waiting.size > 0) {
      try {
        const { messages, nextOffset } = await pull(this.#backend, {
          group: READING_GROUP,
          queue: this.#queue,
          offset: this.#position,
          maxMessages: MESSAGES_PER_PULL,
          subscription: this.#all,
          suspendMs: WAIT_MS
        })
        // The topic was deleted and made again.
        if (nextOffset < this.#position) this.#moveBack(nextOffset)
        this.#position = nextOffset
        this.#arrived(messages, nextOffset)
      } catch (error) {
        if (this.#waiting.size === 0) break
        logger.debug('A queue cannot be read, trying again', { reason: reasonOf(error) })
        await pause(platform.clock, RETRY_MS)
      }
    }
    this.#position = null
    this.#ended()
  }

  #moveBack(offset: number): void {
    for (const readers of this.#waiting.values())
      for (const reader of readers.keys()) reader.offset = offset
  }

  #arrived(messages: readonly ReceivedMessage[], nextOffset: number): void {
    const wanted = new Map<TailReader, ReceivedMessage[]>()
    const offer = (message: ReceivedMessage, tag: string): void => {
      for (const reader of this.#waiting.get(tag)?.keys() ?? []) {
        if (message.queueOffset < reader.offset) continue
        const others = wanted.get(reader)
        if (others === undefined) wanted.set(reader, [message])
        else others.push(message)
      }
    }
    for (const message of messages) {
      offer(message, ALL)
      if (message.tag !== null && message.tag !== ALL) offer(message, message.tag)
    }
    for (const [reader, found] of wanted) {
      reader.offset = Math.max(reader.offset, nextOffset)
      this.#take(reader)!(found)
    }
  }
}

/** Reads a queue from an offset on, without an end. */
export class TailReader {
  /** Offset of the next message. */
  offset: number
  /** The one tag of the subscription. */
  readonly tag: string
  readonly #tails: Tails
  readonly #queue: MessageQueue
  readonly #subscription: Subscription

  constructor(tails: Tails, queue: MessageQueue, offset: number, subscription: Subscription) {
    this.#tails = tails
    this.#queue = queue
    this.offset = offset
    this.#subscription = subscription
    this.tag = [...subscription.tags][0] ?? ALL
  }

  /** Resolves to new messages, or to none. Rejects with a ClientError. */
  async read(): Promise<readonly ReceivedMessage[]> {
    const { backend } = this.#tails
    const waiting = this.#tails.of(this.#queue).wait(this)
    if (waiting !== null) return waiting
    const { messages, nextOffset } = await pull(backend, {
      group: READING_GROUP,
      queue: this.#queue,
      offset: this.offset,
      maxMessages: MESSAGES_PER_PULL,
      subscription: this.#subscription
    })
    // A broker that does not have the end yet would be asked without a pause.
    if (nextOffset === this.offset) await pause(backend.platform.clock, RETRY_MS)
    this.offset = nextOffset
    return messages
  }

  close(): void {
    this.#tails.leave(this.#queue, this)
  }
}
