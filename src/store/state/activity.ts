/** A reader that has no consumer offset in the log, at its place in one queue. */
export interface OtherReader {
  /** A stored MQTT session, a durable JMS subscription, or a connected broadcaster's group. */
  readonly kind: 'session' | 'subscription' | 'broadcaster'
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
   * Returns whether the group has used the topic within `fileReservedTime`. `byWallClock`: the time
   * of day can be trusted.
   */
  isActive(topic: string, group: string, byWallClock: boolean): boolean
  /** Returns a new map of the groups that have subscribed to each topic, also without an offset. */
  subscriptions(): Map<string, string[]>
  /** Resolves to at least the oldest reader of each queue that has left, and that has not. */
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
  subscriptions: () => new Map(),
  otherReaders: async () => [],
  firstSelected: async (_queue, _group, offset) => offset
}
