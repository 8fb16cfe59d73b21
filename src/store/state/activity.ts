/** A reader that has no consumer offset in the log, at its place in one queue. */
export interface OtherReader {
  /** A stored MQTT session, a durable JMS subscription, or a connected broadcaster's group. */
  readonly kind: 'session' | 'subscription' | 'broadcaster'
  /** The client id of a session; otherwise the consumer group. */
  readonly name: string
  /** A topic, or a light message queue. */
  readonly topic: string
  readonly queueId: number
  /** Offset of the first message that it has not finished. */
  readonly offset: number
  /** The opposite of `Activity.isActive`. */
  readonly hasLeft: boolean
}

/** Knows which consumers are expected to continue. The broker provides it. */
export interface Activity {
  /**
   * Returns false only if the group has evidently left the topic: its live members omit it, it has
   * been away for longer than the topic's retention, or an operator has deleted it. `byWallClock`:
   * the time of day can be trusted.
   */
  isActive(topic: string, group: string, byWallClock: boolean): boolean
  /** Returns the topics that have had a reader without offsets. */
  readTopics(): Iterable<string>
  /** Returns a new map of the groups that have subscribed to each topic, also without an offset. */
  subscriptions(): Map<string, string[]>
  /**
   * Resolves to at least the oldest reader of each queue that has left, and that has not. Rejects
   * if they are unknown.
   */
  otherReaders(byWallClock: boolean): Promise<readonly OtherReader[]>
  /** Resolves to the first offset from `offset` on that the group's filter may select. */
  firstSelected(
    queue: { topic: string; queueId: number },
    group: string,
    offset: number
  ): Promise<number>
}

/** Counts every group with an offset as active. */
export const ALL_ACTIVE: Activity = {
  isActive: () => true,
  readTopics: () => [],
  subscriptions: () => new Map(),
  otherReaders: async () => [],
  firstSelected: async (_queue, _group, offset) => offset
}
