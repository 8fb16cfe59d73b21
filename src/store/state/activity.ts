/** Knows which consumers are expected to continue. The broker provides it. */
export interface Activity {
  /**
   * Returns whether the group has used the topic within `fileReservedTime`. `byWallClock`: the time
   * of day can be trusted.
   */
  isActive(topic: string, group: string, byWallClock: boolean): boolean
  /** Returns a new map of the groups that have subscribed to each topic, also without an offset. */
  subscriptions(): Map<string, string[]>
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
  firstSelected: async (_queue, _group, offset) => offset
}
