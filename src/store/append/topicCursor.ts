import type { ReadableQueues } from '../read/readableQueues.ts'

export type QueueEnds = Pick<ReadableQueues, 'maxOffset' | 'queueIds'>

/** Write position of a topic on the leader. */
export class TopicCursor {
  readonly topic: string
  readonly topicBytes: Uint8Array
  /** Next queue offset to assign, by queue id. */
  readonly next = new Map<number, number>()
  /** Offset at which the topic's new queues begin after the proposed deletions. */
  firstOffset = 0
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

  /** Returns the largest end of the topic's queues, pending messages included. */
  endOffset(queues: QueueEnds): number {
    let end = this.firstOffset
    for (const queueId of [...queues.queueIds(this.topic), ...this.next.keys()])
      end = Math.max(end, this.nextOffset(queues, queueId))
    return end
  }

  /** Records a proposed deletion. */
  delete(endOffset: number): void {
    this.next.clear()
    this.firstOffset = Math.max(this.firstOffset, endOffset)
    this.#ignoresApplied = true
    this.deleted = true
  }
}
