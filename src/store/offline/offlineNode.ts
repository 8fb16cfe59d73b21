/**
 * A Raft node for offline tools. It applies entries known to be committed and durable, and does not
 * participate in the group.
 */
import {
  type LogReader,
  NO_COUNTERS,
  type RaftLog,
  type RaftNode,
  type RaftOptions,
  RaftStartError,
  type RaftStatus,
  type SegmentInfo,
  type StateMachine,
  type VerifiedRange
} from '../../raft/index.ts'

const READ_BYTES = 1024 * 1024

export class OfflineNode implements RaftNode {
  readonly log: LogReader
  readonly term: number
  readonly ready = false
  readonly isHandingOver = false
  readonly leaderId = null
  readonly leaderBrokerAddress = null
  readonly hasDiskSpace = true
  readonly isFreeing = false
  readonly leaderUnfit = false
  readonly snapshotFloor = Number.POSITIVE_INFINITY
  readonly commitIndex: number
  appliedIndex: number
  /** Index of a damaged entry, from which on nothing could be applied; null if everything was. */
  stoppedAt: number | null = null
  readonly #log: RaftLog
  readonly #options: RaftOptions
  readonly #machine: StateMachine
  readonly #progress: (index: number, lastIndex: number) => void

  constructor(
    log: RaftLog,
    options: RaftOptions,
    machine: StateMachine,
    progress: (index: number, lastIndex: number) => void
  ) {
    const { hardState, recovery } = log
    this.#log = log
    this.#options = options
    this.#machine = machine
    this.#progress = progress
    this.log = log
    this.term = hardState.term
    // Entries that a killed process left in the page cache may still be lost. R-D5 applies to tools
    // too.
    this.commitIndex = Math.max(Math.min(recovery.commit, log.lastIndex), options.appliedIndex)
    this.appliedIndex = options.appliedIndex
    if (options.appliedIndex > log.lastIndex) {
      throw new RaftStartError('appliedBeyondLog', `the log ends with entry ${log.lastIndex}`)
    }
    if (options.appliedIndex < log.firstIndex - 1) {
      throw new RaftStartError(
        'stateBehindLog',
        `the log begins with entry ${log.firstIndex}: the effects of earlier entries are only in the state database, and cannot be rebuilt here. Start the node with an empty directory; the group brings it up to date`
      )
    }
  }

  get durableIndex(): number {
    return this.#log.lastIndex
  }

  async start(): Promise<void> {
    while (this.appliedIndex < this.commitIndex) {
      let entries: Awaited<ReturnType<RaftLog['readEntries']>>
      try {
        entries = await this.#log.readEntries(this.appliedIndex + 1, READ_BYTES)
      } catch {
        this.stoppedAt = this.appliedIndex + 1
        return
      }
      const committed = entries.filter(entry => entry.index <= this.commitIndex)
      if (committed.length === 0) return
      this.#machine.apply(committed)
      this.appliedIndex = committed.at(-1)!.index
      this.#progress(this.appliedIndex, this.commitIndex)
    }
  }

  // Only a broker and its tiered storage call these.
  readonly readIndex = notRunning
  readonly expediteCommitNotices = notRunning
  readonly handOver = notRunning
  readonly copies = notRunning
  readonly addPeer = notRunning
  readonly changeMembership = notRunning
  readonly forceRecover = notRunning
  readonly replication = notRunning
  readonly termPositions = notRunning
  readonly snapshotForBackup = notRunning
  readonly manifestOf = notRunning
  readonly readForBackup = notRunning

  wake(): void {}

  spaceSeen(): void {}

  wallMs(): number {
    return this.timeMs()
  }

  timeMs(): number {
    return this.#log.lastTimeMs
  }

  async transferLeadership(): Promise<boolean> {
    return false
  }

  /** Does nothing: only a running node trims its log. */
  async trimPrefix(): Promise<void> {}

  segments(): readonly SegmentInfo[] {
    return this.#log.segments()
  }

  async verify(fromIndex: number): Promise<VerifiedRange> {
    return { nextIndex: fromIndex, bytes: 0, damagedEntries: 0, repairedUnits: 0 }
  }

  status(): RaftStatus {
    const { group, selfId } = this.#options
    return {
      group,
      selfId,
      term: this.term,
      role: 'stopped',
      ready: false,
      leaderId: null,
      leaderBrokerAddress: null,
      leaderless: null,
      electionTimeoutMs: 0,
      sustainedSyncMs: 0,
      commitIndex: this.commitIndex,
      behind: 0,
      leaderCommit: 0,
      lastIndex: this.#log.lastIndex,
      appliedIndex: this.appliedIndex,
      durableIndex: this.durableIndex,
      trouble: null,
      lacksState: false,
      strangers: [],
      membership: 'voter',
      configurationVersion: 0,
      logId: '',
      configurationCommitted: false,
      members: [],
      stopReason: null,
      peers: [],
      snapshots: [],
      counters: NO_COUNTERS
    }
  }

  async stop(): Promise<void> {
    await this.#log.close({ orderly: false })
  }
}

function notRunning(): never {
  throw new Error('the node is not running')
}
