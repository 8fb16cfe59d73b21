/** A RocketMQ master that this group copies, as operators see it. */
export interface CopiedMaster {
  /** `host:port` of the master. */
  readonly master: string
  /** Whether the master still serves the clients. */
  readonly isCopying: boolean
  /** Why this node is not copying; null if it is, or does not need to. */
  readonly problem: string | null
  /** Resolves to null unless this node copies. */
  status(): Promise<CopyStatus | null>
  /** Starts the cutover from the master, or reports its progress. */
  takeOver(): Promise<TakeOverResult>
}

export interface CopyStatus {
  readonly master: string
  /** Bytes of the master's log that are copied, and its end; 0 if the master does not respond. */
  readonly position: number
  readonly end: number
  /** Time of the last data from the master, ms since 1970. */
  readonly lastReceivedMs: number
}

/**
 * `refusal` is null once the group has replaced the master. If it is `running`, call again for the
 * next step.
 */
export interface TakeOverResult {
  readonly refusal: 'running' | 'failed' | 'notLeader' | 'notReady' | null
  readonly text: string
}
