import {
  decodeStoredMessage,
  type Gap,
  getQueueOffset,
  MessageProperty,
  putQueueOffset,
  QueueGaps
} from '../../protocol/index.ts'
import { isEpochOffset } from '../../store/parts.ts'
import { SourceError } from './sourceLog.ts'

/** Numbers the exported messages of a queue consecutively, across the gaps of forks (R-F2). */
export class Numbering {
  /** End of RocketMQ's queue. */
  #end: number
  /** Offset that the next message has in the group, unless it follows a gap. */
  #expected: number
  readonly #gaps: Gap[] = []
  readonly #known: QueueGaps

  /** `known`: the gaps that the group reports. */
  constructor(end: number, known: QueueGaps) {
    this.#known = known
    this.#end = end
    this.#expected = end
  }

  /** Writes the next offset into the stored message. Throws SourceError if that is impossible. */
  renumber(message: Buffer): void {
    const offset = getQueueOffset(message, 0)
    if (offset !== this.#end) {
      const { topic, queueId, properties } = decodeStoredMessage(message)
      if (!this.#followsFork(offset))
        throw new SourceError(
          `${topic}, queue ${queueId}: the group has no messages from ${this.#end} to ${offset - 1}: they have expired, or the topic was deleted and recreated`
        )
      if (properties.has(MessageProperty.INNER_MULTI_QUEUE_OFFSET))
        throw new SourceError(`${topic}: light queues cannot be exported after a fork of the log`)
      if (offset > this.#expected) this.#gaps.push([this.#expected, offset])
      putQueueOffset(message, 0, this.#end)
    }
    this.#end += 1
    this.#expected = offset + 1
  }

  /** Returns the offset in RocketMQ's queue that corresponds to a consumer group's offset. */
  translate(offset: number): number {
    const unit = new QueueGaps(this.#gaps).unitOf(offset)
    return this.#followsFork(offset) ? Math.min(unit, this.#end) : unit
  }

  /** An old store omits a gap before a queue's first message, but its offsets reveal the fork. */
  #followsFork(offset: number): boolean {
    return this.#known.list.some(([, to]) => to <= offset) || isEpochOffset(offset, false)
  }
}
