import {
  AppendResult,
  type HelloFacts,
  type Member,
  type NodeId,
  type PeerStatus,
  Rank,
  type SnapshotFacts
} from './types.ts'

interface Frame {
  readonly lastIndex: number
  readonly bytes: number
  readonly sentTick: number
}

/**
 * The leader's view of one follower.
 * - `probe`: the follower's log is unknown; at most one probing append is in flight.
 * - `replicate`: entries are pipelined, and `nextIndex` runs ahead.
 * - `snapshot`: it needs trimmed entries; it is offered a snapshot and gets heartbeats meanwhile.
 *
 * Invariant: matchIndex < nextIndex.
 */
export class Progress {
  readonly id: NodeId
  readonly uid: string
  voter: boolean
  linked: boolean = false
  /** Incarnation of the peer's process at the current connection (R-R1). */
  incarnation = 0
  state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  matchIndex = 0
  /** `match` of its last reply. Decreases when an entry is found damaged; `matchIndex` does not. */
  lastMatch = 0
  nextIndex: number
  streamSeq = 0
  /** Replies to older appends belong to an earlier connection or state and are ignored. */
  validFromSeq = 1
  probeSent: boolean = false
  readonly #frames: Frame[] = []
  inFlightBytes = 0
  sinceSentTicks = 0
  sinceContactTicks = 0
  /** Connections that were lost while it lacked entries, since it last acknowledged a new one. */
  failedConnections = 0
  /** Highest `matchIndex` on any connection. */
  #highestMatch = 0
  readSeqAcked = 0
  sentCommit = 0
  /** Number of the pending read from disk; 0 if there is none. */
  readRequestId = 0
  /** The snapshot that it was offered; null if none is ready. */
  snapshot: SnapshotFacts | null = null
  /**
   * Ticks until the offer is repeated or a snapshot is requested again; 0 while one is being made.
   */
  offerTicks = 0
  /** Its state ends before its log starts. */
  lacksState: boolean = false
  /** Its disk is full, and holds entries that are trimmed here (R-S2). */
  lacksSpace: boolean = false
  /** See `PeerStatus`. */
  snapshotProblem: string | null = null
  /** Ticks for which it has accepted appends without its match reaching the start of the log. */
  stuckTicks = 0
  result: AppendResult = AppendResult.ok
  applied = 0
  freePermille = 1000
  trimTo = 0
  /** Latency of its disk, by its last report. */
  syncMs = 0
  rank: Rank = Rank.unknown
  /**
   * For a learner, the number of consecutive heartbeats at which it was healthy and caught up
   * (R-M4).
   */
  caughtUpBeats = 0

  constructor(member: Member, nextIndex: number) {
    this.id = member.id
    this.uid = member.uid
    this.voter = member.role === 'voter'
    this.nextIndex = nextIndex
  }

  /** Resets everything that the old connection had established (R-R1). */
  linkUp(hello: HelloFacts, nextIndex: number): void {
    this.linked = true
    if (hello.incarnation !== this.incarnation) this.failedConnections = 0
    this.incarnation = hello.incarnation
    this.matchIndex = 0
    this.result = AppendResult.ok
    this.lacksState = false
    this.lacksSpace = false
    this.snapshotProblem = null
    this.becomeProbe(nextIndex)
  }

  linkDown(lastIndex: number): void {
    if (this.linked && this.#highestMatch < lastIndex) this.failedConnections++
    this.linked = false
    this.becomeProbe(this.matchIndex + 1)
  }

  becomeProbe(nextIndex: number): void {
    this.state = 'probe'
    this.nextIndex = nextIndex
    this.#resetInFlight()
  }

  becomeReplicate(nextIndex: number): void {
    this.state = 'replicate'
    this.nextIndex = nextIndex
    this.#resetInFlight()
  }

  becomeSnapshot(firstIndex: number): void {
    this.state = 'snapshot'
    this.nextIndex = firstIndex
    this.snapshot = null
    this.offerTicks = 0
    this.stuckTicks = 0
    this.#resetInFlight()
  }

  #resetInFlight(): void {
    this.#frames.length = 0
    this.inFlightBytes = 0
    this.probeSent = false
    this.readRequestId = 0
    this.validFromSeq = this.streamSeq + 1
  }

  get awaitsSnapshot(): boolean {
    return this.state === 'snapshot' || this.lacksState || this.lacksSpace
  }

  get framesInFlight(): number {
    return this.#frames.length
  }

  /** Returns the age of the oldest frame in flight; 0 if there is none. */
  unacknowledgedTicks(nowTick: number): number {
    return nowTick - (this.#frames[0]?.sentTick ?? nowTick)
  }

  sent(lastIndex: number, bytes: number, sentTick: number): void {
    this.#frames.push({ lastIndex, bytes, sentTick })
    this.inFlightBytes += bytes
    this.nextIndex = lastIndex + 1
  }

  /** The follower has handled what was sent up to `index`: it is no longer in flight. */
  releaseInFlight(index: number): void {
    let freed = 0
    for (const frame of this.#frames) {
      if (frame.lastIndex > index) break
      this.inFlightBytes -= frame.bytes
      freed++
    }
    if (freed > 0) this.#frames.splice(0, freed)
  }

  /**
   * Records that the follower has everything up to `index`, durable and intact. Returns whether
   * that is new.
   */
  acknowledged(index: number): boolean {
    this.releaseInFlight(index)
    if (index <= this.matchIndex) return false
    this.matchIndex = index
    this.snapshotProblem = null
    if (index > this.#highestMatch) {
      this.#highestMatch = index
      this.failedConnections = 0
    }
    if (this.nextIndex <= index) this.nextIndex = index + 1
    return true
  }

  status(electionTicks: number): PeerStatus {
    return {
      id: this.id,
      uid: this.uid,
      voter: this.voter,
      state: this.linked ? this.state : 'down',
      matchIndex: this.matchIndex,
      nextIndex: this.nextIndex,
      intactIndex: Math.min(this.matchIndex, this.lastMatch),
      lacksState: this.lacksState,
      snapshotProblem: this.snapshotProblem,
      inFlightBytes: this.inFlightBytes,
      active: this.sinceContactTicks < electionTicks,
      applied: this.applied,
      freePermille: this.freePermille,
      trimTo: this.trimTo,
      syncMs: this.syncMs,
      rank: this.rank,
      result: this.result
    }
  }
}
