import { getPhysicalOffset, getQueueOffset, getTotalSize } from '../../protocol/index.ts'
import { StoredMessageView } from '../../store/parts.ts'
import type { RemoteBroker } from './remoteBroker.ts'

/** A queue is read as far ahead as it has advanced in the last one or two periods of the log. */
const PERIOD_BYTES = 8 * 1024 * 1024
/** Limits of that distance, messages. Below the minimum, a pull would save nothing. */
const WINDOW_MIN = 8
const WINDOW_MAX = 1_024
/** RocketMQ's default limit for a response (`maxTransferCountOnMessageInMemory`). */
const PULL_MESSAGES = 32
/** Maximum pulls in flight. A response has up to 256 KiB, or one message. */
const PULLS_MAX = 64
/** No pull starts while this many bytes wait, for example because messages have become larger. */
const WAITING_BYTES_MAX = 48 * 1024 * 1024

interface Queue {
  readonly name: string
  readonly topic: string
  readonly id: number
  /** Offset of its next message in the log. */
  next: number
  /** First offset that was not requested. */
  requested: number
  /** Its end when the broker was last asked. */
  end: number
  /** Number of its messages in the current period, and in the one before. */
  count: number
  countBefore: number
  /** `paused`: pulls are useless, until the next period. */
  state: 'active' | 'measuring' | 'paused' | 'dropped'
}

/** The messages of a pull from `at` on. */
interface Chunk {
  readonly queue: Queue
  readonly bytes: Buffer
  at: number
}

/**
 * Predicts the next messages of a log from the queues of the last ones, and pulls them. A pull
 * returns 32 messages for about the cost of one DLedger entry. This is only a cache by log
 * position: what it lacks, such as messages of deleted or unreadable queues, is fetched as entries.
 */
export class ReadAhead {
  readonly #broker: Pick<RemoteBroker, 'pull' | 'range'>
  readonly #queues = new Map<string, Queue>()
  /** By the log position of their next message. */
  readonly #chunks = new Map<number, Chunk>()
  readonly #message = new StoredMessageView()
  #waitingBytes = 0
  #requests = 0
  #wake: (() => void) | null = null
  /** Position of the last message that was passed. */
  #position = 0
  #periodEnd = 0
  /** Whether new pulls may start. */
  isEnabled = false

  constructor(broker: Pick<RemoteBroker, 'pull' | 'range'>) {
    this.#broker = broker
  }

  /** Returns the size of the message at a log position; 0 if it is not here. */
  sizeAt(position: number): number {
    const chunk = this.#chunks.get(position)
    return chunk === undefined ? 0 : getTotalSize(chunk.bytes, chunk.at)
  }

  /** Resolves at the next response. Returns null if none is pending. One call at a time. */
  nextResponse(): Promise<void> | null {
    if (this.#requests === 0) return null
    return new Promise(resolve => {
      this.#wake = resolve
    })
  }

  /** Removes and returns the message at a position for which `sizeAt` is not 0. */
  take(position: number): Buffer {
    const chunk = this.#chunks.get(position)!
    const { queue, bytes, at } = chunk
    this.#chunks.delete(position)
    chunk.at += getTotalSize(bytes, at)
    this.#waitingBytes -= chunk.at - at
    this.#list(chunk)
    this.#advance(queue, getQueueOffset(bytes, at), position)
    return bytes.subarray(at, chunk.at)
  }

  /** Passes a message that was fetched as an entry. */
  see(bytes: Buffer, position: number): void {
    if (this.sizeAt(position) > 0) return void this.take(position)
    const message = this.#message
    if (message.read(bytes, 0, bytes.length) !== null) return
    const { queueId: id, queueOffset: offset } = message
    const topic = bytes.toString('utf8', message.topicStart, message.topicEnd)
    const name = `${topic}/${id}`
    let queue = this.#queues.get(name)
    if (queue?.next !== offset) {
      if (queue !== undefined) queue.state = 'dropped'
      const counts = { next: offset, requested: 0, end: 0, count: 0, countBefore: 0 }
      queue = { name, topic, id, ...counts, state: 'active' }
      this.#queues.set(name, queue)
    }
    this.#advance(queue, offset, position)
  }

  #advance(queue: Queue, offset: number, position: number): void {
    this.#position = position
    queue.next = offset + 1
    queue.requested = Math.max(queue.requested, queue.next)
    queue.count += 1
    if (position >= this.#periodEnd) this.#beginPeriod()
    const window = Math.min(WINDOW_MAX, queue.count + queue.countBefore)
    if (window < WINDOW_MIN) return
    const count = Math.min(PULL_MESSAGES, window >> 1)
    while (queue.requested + count <= queue.next + window && this.#mayRequest(queue)) {
      const from = queue.requested
      queue.requested = Math.max(from, Math.min(from + count, queue.end))
      // RocketMQ 4 stores an event message for each pull outside of a queue's range.
      void this.#request(
        queue,
        from < queue.end ? this.#pull(queue, from, queue.requested) : this.#measure(queue)
      )
    }
  }

  #mayRequest({ state }: Queue): boolean {
    const hasCapacity = this.#requests < PULLS_MAX && this.#waitingBytes < WAITING_BYTES_MAX
    return this.isEnabled && state === 'active' && hasCapacity
  }

  async #request(queue: Queue, response: Promise<boolean>): Promise<void> {
    this.#requests += 1
    // A lasting failure shows when the entries are fetched.
    const isUseful = await response.catch(() => false)
    if (!isUseful && queue.state !== 'dropped') queue.state = 'paused'
    this.#requests -= 1
    this.#wake?.()
  }

  /** Resolves to whether the broker's queue has the next messages. */
  async #measure(queue: Queue): Promise<boolean> {
    queue.state = 'measuring'
    const range = await this.#broker.range(queue.topic, queue.id)
    if (range === null || range.first > queue.requested) return false
    queue.end = range.end
    if (queue.state === 'measuring') queue.state = 'active'
    return queue.requested < range.end
  }

  /** Resolves to whether the broker returns these messages. */
  async #pull(queue: Queue, first: number, end: number): Promise<boolean> {
    for (let from = first; from < end && this.#waitingBytes < WAITING_BYTES_MAX; ) {
      const { bytes, next } = await this.#broker.pull(queue.topic, queue.id, from, end - from)
      if (bytes.length === 0 || next <= from || !this.#add({ queue, bytes, at: 0 })) return false
      from = next
    }
    return true
  }

  /** Returns false if the bytes are not whole messages. */
  #add(chunk: Chunk): boolean {
    const { bytes } = chunk
    const message = this.#message
    for (let at = 0; at < bytes.length; at += message.size) {
      if (message.read(bytes, at, bytes.length) !== null) return false
      if (message.physicalOffset <= this.#position) chunk.at = at + message.size
    }
    this.#waitingBytes += bytes.length - chunk.at
    this.#list(chunk)
    return true
  }

  #list(chunk: Chunk): void {
    const { bytes, at } = chunk
    if (at === bytes.length) return
    const position = getPhysicalOffset(bytes, at)
    this.#remove(position)
    this.#chunks.set(position, chunk)
  }

  #remove(position: number): void {
    const chunk = this.#chunks.get(position)
    if (chunk === undefined) return
    this.#chunks.delete(position)
    this.#waitingBytes -= chunk.bytes.length - chunk.at
  }

  /** Forgets idle queues, and the messages that were predicted wrongly. */
  #beginPeriod(): void {
    this.#periodEnd = this.#position + PERIOD_BYTES
    for (const queue of this.#queues.values()) {
      if (queue.count === 0) {
        queue.state = 'dropped'
        this.#queues.delete(queue.name)
      } else if (queue.state === 'paused') queue.state = 'active'
      queue.countBefore = queue.count
      queue.count = 0
    }
    for (const [position, { queue, bytes, at }] of this.#chunks) {
      const isPassed = position <= this.#position || getQueueOffset(bytes, at) < queue.next
      if (isPassed || queue.state === 'dropped') this.#remove(position)
    }
  }
}
