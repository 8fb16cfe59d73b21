/** A RocketMQ master that this group copies, as operators see it. */
export interface CopiedMaster {
  /** `host:port` of the master. */
  readonly master: string
  /** Whether the master serves the clients still. */
  readonly isCopying: boolean
  /** Why this node does not copy, as a sentence; null if it does, or need not. */
  readonly trouble: string | null
  /** Resolves to null unless this node copies. */
  status(): Promise<CopyStatus | null>
  /** Begins to take the master's place, or tells how far that is. */
  takeOver(): Promise<TakeOverAnswer>
}

export interface CopyStatus {
  readonly master: string
  /** Bytes of the master's log that are copied, and its end; 0 if the master does not answer. */
  readonly position: number
  readonly end: number
  /** Time of the last data from the master, ms since 1970. */
  readonly heardMs: number
}

/**
 * `refusal`: null when the group has the master's place; `running`: ask again for the next step.
 */
export interface TakeOverAnswer {
  readonly refusal: 'running' | 'failed' | 'notLeader' | 'notReady' | null
  readonly text: string
}
