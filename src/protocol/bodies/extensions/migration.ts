/** Plain JSON bodies of the requests for a live migration (docs/start/migration.md). */

/** How many messages a verification compares: every one, or some of each queue. */
export type VerifyDepth = 'all' | 'sample'

/** The operator's choices for a step. */
export interface StepOptions {
  readonly depth: VerifyDepth
  /** Whether the step proceeds although clients may lose or gain access. */
  readonly force: boolean
}

/** A producer or consumer, as RocketMQ lists it. */
export interface SourceClient {
  readonly clientId: string
  readonly address: string
  /** One of its groups. */
  readonly group: string
}

/** Something that clients would see differently on the two sides. */
export interface Difference {
  readonly kind:
    | 'topic'
    | 'group'
    | 'account'
    | 'access'
    | 'offset'
    | 'queue'
    | 'message'
    | 'pending'
  /** A name, such as `Orders/3` for a queue. */
  readonly subject: string
  readonly text: string
}

/** One side's count of messages that wait for something. */
export interface Tally {
  readonly accepted: number
  /** Those whose outcome is in a log: a delivery, recall, commit or rollback. */
  readonly done: number
  readonly pending: number
}

/** The counts of the side that hands messages over in a step, and of the side that takes them. */
export interface Balance {
  readonly kind: 'timer messages' | 'transactions' | 'delayed messages' | 'messages'
  readonly source: Tally
  readonly target: Tally
}

/** Numbers of records in RocketMQ's log, by what they belong to. */
export interface RecordCounts {
  readonly queues: number
  readonly timers: number
  readonly transactions: number
  readonly pops: number
}

/** The comparison of a RocketMQ broker with its copy. The numbers count what was compared. */
export interface VerifyReport {
  readonly source: string
  readonly target: string
  /** Start, ms since 1970. */
  readonly timeMs: number
  readonly durationMs: number
  readonly depth: VerifyDepth
  readonly topics: number
  readonly groups: number
  readonly accounts: number
  readonly consumerOffsets: number
  readonly queues: number
  readonly messages: number
  readonly bytes: number
  /** Sums of the messages' CRC-32, without their log positions, as 8 hexadecimal digits. */
  readonly sourceChecksum: string
  readonly targetChecksum: string
  /** Pending messages in delay levels. */
  readonly delayedMessages: number
  readonly openTransactions: number
  /** Both are absent in a report of version 0.3.0. */
  readonly balances?: readonly Balance[]
  readonly records?: RecordCounts
  /** Ids of the new members that were compared. Version 0.3.0 omits this field and the next. */
  readonly members?: readonly string[]
  /** False if the notes name something that was not compared. */
  readonly isComplete?: boolean
  readonly differenceCount: number
  /** The first hundred. */
  readonly differences: readonly Difference[]
  /** Cutover only: RocketMQ's clients, and those of which the leader had no heartbeat. */
  readonly clients?: {
    readonly count: number
    readonly missingCount: number
    /** The first hundred. */
    readonly missing: readonly SourceClient[]
  }
  /** Items that could not be compared. */
  readonly notes: readonly string[]
}

/** Summary of the data that a rollback has sent to RocketMQ. */
export interface RollbackReport {
  /** The RocketMQ broker that accepts writes. */
  readonly master: string
  /** Start, ms since 1970. */
  readonly timeMs: number
  readonly durationMs: number
  /** The time for which requests were held. Absent until RocketMQ serves, and in version 0.3.0. */
  readonly heldMs?: number
  /** Messages since the cutover, each of which was read back from RocketMQ and compared. */
  readonly messages: number
  /** Queues in which some of them have other offsets now. */
  readonly renumberedQueues: number
  readonly consumerOffsets: number
  /** Topics and groups that were created, changed or deleted. */
  readonly topics: number
  readonly groups: number
  /** Pending messages in delay levels, and timer messages. */
  readonly delayedMessages: number
  readonly openTransactions: number
  /** The messages since the cutover, and those pending at the switch. Absent in version 0.3.0. */
  readonly balances?: readonly Balance[]
  readonly notes: readonly string[]
}

export type MigrationStep = 'verify' | 'cutover' | 'rollback'

/** The last step that a leader has started. */
export interface StepStatus {
  /** The caller's `id`. */
  readonly id: string
  readonly step: MigrationStep
  readonly state: 'running' | 'done' | 'failed'
  /** The step's current activity, or the reason for its failure. */
  readonly text: string
  /** Progress of that activity in messages; both 0 if it is not counted. */
  readonly done: number
  readonly total: number
  readonly verification: VerifyReport | null
}

/** A leader's progress in the RocketMQ master's log. Positions are in bytes. */
export interface CopyProgress {
  /** The master's oldest byte, the next one to copy, and its end: 0 if it does not respond. */
  readonly start: number
  readonly position: number
  readonly end: number
  /** Whether the copy has reached the end of the log once, and is still close to it. */
  readonly isCaughtUp: boolean
  /** MiB per second; 0 if there is no limit. */
  readonly rateLimit: number
  /** Why the copy is interrupted; null if it is not. */
  readonly problem: string | null
}

/** Response to MIGRATION_STATUS. `copy` and `run` are null unless the member leads. */
export interface MigrationStatus {
  readonly phase: 'copying' | 'replaced' | 'rollingBack' | 'rolledBack'
  readonly master: string
  readonly copy: CopyProgress | null
  readonly run: StepStatus | null
  /** The verification with which the group has replaced the master. */
  readonly cutover: VerifyReport | null
  /** Those of its missing clients that are not connected to this member now. */
  readonly missingClients?: readonly SourceClient[]
  readonly rollback: RollbackReport | null
}
