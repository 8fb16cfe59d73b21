/**
 * A queue that received messages in one apply. Valid during the call only. Its offsets are unit
 * numbers, which are lower than the message offsets if the queue has gaps.
 */
export interface Arrival {
  readonly topic: string
  readonly queueId: number
  /** First new queue offset of this batch. */
  readonly arrivedFrom: number
  /** End of the queue: one past its last message. */
  readonly maxOffset: number
  /** Whether any of the new messages has one of these tag hashes. */
  arrivedMatches(tagHashes: ReadonlySet<number>): boolean
}
