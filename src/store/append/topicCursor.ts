import { higherOffsets, offsetOfQueue, type QueueOffsets } from '../epochs/topicEpochs.ts'
import type { ReadableQueues } from '../read/readableQueues.ts'

export type QueueEnds = Pick<ReadableQueues, 'maxOffset' | 'queueIds'>

/** Above this many queues, a deletion records only the largest end, to limit its size. */
const ENDS_MAX = 128

/** Write position of a topic on the leader. */
export class TopicCursor {
  readonly topic: string
  readonly topicBytes: Uint8Array
  /** Next queue offset to assign, by queue id. */
  readonly next = new Map<number, number>()
  /** Offsets at which the topic's new queues begin after the proposed deletions. */
  firstOffsets: QueueOffsets = [0]
  /**
   * Whether the topic was deleted and not recreated. Messages would end up in queues without a
   * topic.
   */
  deleted = false
  /** A deletion of the topic was proposed: the applied state may still have the old queues. */
  #ignoresApplied = false

  constructor(topic: string, topicBytes: Uint8Array) {
    this.topic = topic
    this.topicBytes = topicBytes
  }

  /** Returns the offset of the queue's next message. */
  nextOffset(queues: QueueEnds, queueId: number): number {
    return (
      this.next.get(queueId) ?? (this.#ignoresApplied ? 0 : queues.maxOffset(this.topic, queueId))
    )
  }

  /** Returns whether a queue has passed its first offset, pending messages included. */
  hasAdvanced(queues: QueueEnds): boolean {
    return this.#queueIds(queues).some(
      queueId => this.nextOffset(queues, queueId) > offsetOfQueue(this.firstOffsets, queueId)
    )
  }

  /** Returns the ends of the topic's queues, pending messages included. */
  ends(queues: QueueEnds): QueueOffsets {
    const queueIds = this.#queueIds(queues)
    const endOf = (queueId: number): number => this.nextOffset(queues, queueId)
    const count = queueIds.reduce((max, queueId) => Math.max(max, queueId + 1), 0)
    const ends =
      count > ENDS_MAX
        ? [queueIds.reduce((max, queueId) => Math.max(max, endOf(queueId)), 0)]
        : Array.from({ length: count + 1 }, (_, queueId) => endOf(queueId))
    return higherOffsets(ends, this.firstOffsets)
  }

  #queueIds(queues: QueueEnds): number[] {
    return [...queues.queueIds(this.topic), ...this.next.keys()]
  }

  /** Records a proposed deletion. */
  delete(ends: QueueOffsets): void {
    this.next.clear()
    this.firstOffsets = higherOffsets(this.firstOffsets, ends)
    this.#ignoresApplied = true
    this.deleted = true
  }
}
