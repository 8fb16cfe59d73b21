import { getBodyCrc, getStoreTimestamp, storedPropertyOf } from '../../protocol/index.ts'
import type { StoredMessageView } from '../../store/parts.ts'
import type { QueueRange } from '../queueRanges.ts'
import { storeReader } from '../verify/side.ts'
import { UNIQUE_KEY_NAME } from './copiedTimers.ts'
import type { CopyParts } from './copyWriter.ts'
import { BrokerRejection } from './remoteBroker.ts'

/**
 * A replica of RocketMQ keeps the queues of a deleted topic, and serves them once it is elected. If
 * the topic was recreated, `ConsumeQueue.putMessagePositionInfo` has ignored its new messages with
 * offsets that the queue had already, and has appended all others and any with offset 0. So the
 * offset in a message may not be the one at which clients find it. The copy follows the queue.
 */
export class StaleQueues {
  readonly #parts: CopyParts
  /** Queues that ignore offsets which they already have, as far as known since `reset`. */
  readonly #overlapping = new Set<string>()
  /** The master's log is in its queues up to this position. */
  #dispatched = 0

  constructor(parts: CopyParts) {
    this.#parts = parts
  }

  /** Discards what the master has reported: a topic may have been deleted since. */
  reset(): void {
    this.#overlapping.clear()
  }

  /** Whether the master's queue has an earlier message at the offset of this one. */
  async overlaps(topic: string, message: StoredMessageView): Promise<boolean> {
    const { queueId, queueOffset, physicalOffset } = message
    const name = `${topic}/${queueId}`
    if (this.#overlapping.has(name)) return true
    const first = await this.#parts.master.queueStart(topic, queueId)
    if (first === null || first >= physicalOffset) return false
    this.#overlapping.add(name)
    this.#parts.logger.warn(
      'LMQ8005: The RocketMQ master serves messages of a deleted topic instead of newer ones; the copy does the same',
      { topic, queueId, queueOffset }
    )
    return true
  }

  /** Whether the master's queue has the message at this offset. */
  async isAt(topic: string, message: StoredMessageView, offset: number): Promise<boolean> {
    return (await this.#positionAt(topic, message, offset)) === message.physicalOffset
  }

  /**
   * Returns the offset at which a queue begins whose first copied message is this one; null if the
   * master's queue has ignored the message.
   */
  async firstOffset(topic: string, message: StoredMessageView): Promise<number | null> {
    const { queueId, queueOffset, physicalOffset } = message
    const there = await this.#positionAt(topic, message, queueOffset)
    if (there === physicalOffset) return queueOffset
    if (there !== null && there < physicalOffset && queueOffset > 0) return null
    let { first = 0, end = 0 } = (await this.#parts.master.range(topic, queueId)) ?? {}
    // RocketMQ 5 does not return the positions of expired messages.
    const isBeforeQueue = queueOffset < first
    while (first < end) {
      const middle = Math.floor((first + end) / 2)
      const position = await this.#positionAt(topic, message, middle)
      if (position === physicalOffset) return middle
      if (position === null || position < physicalOffset) first = middle + 1
      else end = middle
    }
    return isBeforeQueue ? null : queueOffset
  }

  /** Reads the queue of a message, once the master has dispatched that message. */
  async #positionAt(
    topic: string,
    { queueId, physicalOffset }: StoredMessageView,
    offset: number
  ): Promise<number | null> {
    const { master, clock } = this.#parts
    if (this.#dispatched <= physicalOffset)
      this.#dispatched = await master.awaitDispatched(physicalOffset + 1, clock)
    return master.positionAt(topic, queueId, offset)
  }

  /**
   * Whether the copy, which has reached `position`, has followed a broker with another queue: the
   * master's begins with another message, or has more of them before that position.
   */
  async differs(
    topic: string,
    queueId: number,
    { first, end }: QueueRange,
    position: number
  ): Promise<boolean> {
    const ownEnd = this.#parts.store.queues.maxOffset(topic, queueId)
    const next = end > ownEnd ? await this.#parts.master.positionAt(topic, queueId, ownEnd) : null
    return (next !== null && next < position) || this.#differsAt(topic, queueId, first)
  }

  /** Whether the two sides have different messages at this offset. */
  async #differsAt(topic: string, queueId: number, offset: number): Promise<boolean> {
    const own = await storeReader(this.#parts.store)(topic, queueId, offset, 1)
    const served = await this.#parts.master.pull(topic, queueId, offset, 1).then(
      ({ bytes, next }) => (next === offset + 1 ? bytes : null),
      (error: unknown) => {
        if (!(error instanceof BrokerRejection)) throw error
        // The topic may be write-only now, and readable later.
        return this.#parts.master.messageAt(topic, queueId, offset)
      }
    )
    if (!own?.length || !served?.length) return false
    return identityOf(own) !== identityOf(served)
  }
}

/** Returns what a copy keeps of a message. Many messages may be stored in one millisecond. */
function identityOf(message: Buffer): string {
  const id = storedPropertyOf(message, UNIQUE_KEY_NAME)
  return `${getStoreTimestamp(message, 0)} ${getBodyCrc(message, 0)} ${id}`
}
