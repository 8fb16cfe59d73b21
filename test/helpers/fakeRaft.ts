/**
 * An in-memory log with a node whose commits the test controls. Several nodes may share one log
 * (replicas), and the log survives when a node is replaced (restart, kill).
 */
import type { SpanResult } from '../../src/platform/index.ts'
import {
  type ChangeResult,
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  type LogReader,
  NO_COUNTERS,
  NotLeaderError,
  type ProposalSource,
  type RaftNode,
  type RaftOptions,
  RaftStartError,
  type RaftStatus,
  type Replication,
  type SegmentInfo,
  type StateMachine,
  type TermPosition,
  type VerifiedRange
} from '../../src/raft/index.ts'

export class FakeLog implements LogReader {
  readonly entries: Entry[]
  readonly lost: LogReader['lost'] = {
    faults: [],
    find: async () => [],
    lacking: async () => [],
    restore: async () => {},
    markWrittenOff() {},
    replace: async () => {}
  }
  startPosition = 0
  endPosition = 0
  committedPosition = 0
  commitIndex = 0
  term = 0
  timeMs = 1_700_000_000_000
  /** If false, `peek` finds nothing and everything goes through `read`. */
  inMemory = true
  /** Reads at or after this position fail like a damaged entry. */
  damagedFrom = Number.MAX_SAFE_INTEGER
  /** Resolves when the damage is repaired, for readers that wait; null if there is no repair. */
  repair: Promise<void> | null = null
  reads = 0
  segmentEntries = 10

  constructor(entries: Entry[] = []) {
    this.entries = entries
  }

  /** The log of another replica: the same entries, a beginning of its own. */
  fork(): FakeLog {
    const other = new FakeLog(this.entries)
    other.segmentEntries = this.segmentEntries
    other.learn(this)
    return other
  }

  /** Takes over the committed entries of the other log. */
  learn(other: FakeLog): void {
    this.endPosition = other.endPosition
    this.committedPosition = other.committedPosition
    this.commitIndex = other.commitIndex
    this.term = other.term
  }

  append(kind: EntryKind, flags: number, count: number, bytes: Buffer): Entry {
    const entry = {
      index: this.entries.length + 1,
      term: this.term,
      position: this.endPosition,
      kind,
      flags,
      count,
      timeMs: this.timeMs,
      bytes: Buffer.from(bytes)
    }
    this.entries.push(entry)
    this.endPosition += bytes.length
    return entry
  }

  peek(position: number, length: number): Buffer | null {
    return this.inMemory ? this.#find(position, length) : null
  }

  async read(position: number, length: number): Promise<Buffer> {
    this.reads += 1
    await Promise.resolve()
    const found = position < this.damagedFrom ? this.#find(position, length) : null
    if (found === null) throw new Error(`nothing to read at ${position}`)
    return Buffer.from(found)
  }

  /** This log has no files, so the store reads every message through `peek` and `read`. */
  readonly cachedPosition = 0

  readSpans(): Promise<SpanResult> {
    return Promise.reject(new Error('the log has no files'))
  }

  async prefetch(): Promise<void> {}

  async headerCrcAt(): Promise<number | null> {
    return null
  }

  async awaitingRepair<T>(read: () => Promise<T>, timeoutMs: number): Promise<T> {
    try {
      return await read()
    } catch (error) {
      if (this.repair === null || timeoutMs <= 0) throw error
      await this.repair
      this.damagedFrom = Number.MAX_SAFE_INTEGER
      return await read()
    }
  }

  get firstIndex(): number {
    return this.entries.find(entry => entry.position >= this.startPosition)?.index ?? 1
  }

  async indexAt(position: number): Promise<number> {
    const entry = this.entries.findLast(found => found.position <= position)
    if (entry === undefined || position < this.startPosition) {
      throw new Error(`nothing lies at ${position}`)
    }
    return entry.index
  }

  async readEntries(fromIndex: number, maxBytes: number): Promise<readonly Entry[]> {
    this.reads += 1
    await Promise.resolve()
    const read: Entry[] = []
    let bytes = 0
    for (const entry of this.entries.slice(fromIndex - 1)) {
      if (entry.position < this.startPosition || entry.position >= this.damagedFrom) {
        if (read.length === 0) throw new Error(`entry ${entry.index} cannot be read`)
        break
      }
      bytes += entry.bytes.length
      if (bytes > maxBytes && read.length > 0) break
      read.push(entry)
    }
    return read
  }

  #find(position: number, length: number): Buffer | null {
    if (position < this.startPosition) return null
    for (const entry of this.entries) {
      const at = position - entry.position
      if (at >= 0 && at < entry.bytes.length) {
        return at >= ENTRY_HEADER_BYTES && at + length <= entry.bytes.length
          ? entry.bytes.subarray(at, at + length)
          : null
      }
    }
    return null
  }
}

export class FakeNode implements RaftNode {
  readonly log: FakeLog
  appliedIndex: number
  ready = false
  isHandingOver = false
  leading = false
  stopped = false
  hasDiskSpace = true
  isFreeing = false
  /** Commits and applies proposals at the end of the event loop tick. */
  automatic = false
  /** Above it nothing of this node is durable; null: everything is. */
  durableLimit: number | null = null
  trims: { index: number; position: number }[] = []
  peerMatchIndexes: number[] = []
  /** Replaces parts of the peers' statuses. */
  peerFacts: Partial<RaftStatus['peers'][number]>[] = []
  /** Index of this node's last trim request. */
  trimTo = 0
  spaceChecks = 0
  /** From the log's time to the time of day. */
  wallAheadMs = 0
  readonly #source: ProposalSource
  readonly #machine: StateMachine
  #scheduled = false

  constructor(log: FakeLog, options: RaftOptions, source: ProposalSource, machine: StateMachine) {
    if (options.appliedIndex > log.entries.length) {
      throw new RaftStartError(
        'appliedBeyondLog',
        `applied ${options.appliedIndex}, log ${log.entries.length}`
      )
    }
    this.log = log
    this.appliedIndex = options.appliedIndex
    this.#source = source
    this.#machine = machine
  }

  get term(): number {
    return this.log.term
  }

  readonly leaderBrokerAddress = null

  get leaderId(): string | null {
    return this.leading ? 'n0' : null
  }

  get commitIndex(): number {
    return this.log.commitIndex
  }

  get durableIndex(): number {
    return Math.min(this.durableLimit ?? Number.MAX_SAFE_INTEGER, this.log.entries.length)
  }

  async start(): Promise<void> {
    this.apply()
  }

  /** R-E9: an own no-op, committed and applied with everything before it; then it takes proposals. */
  lead(): void {
    this.log.term += 1
    this.leading = true
    this.#machine.roleChanged(this.status())
    this.log.append(EntryKind.noop, 0, 0, Buffer.alloc(ENTRY_HEADER_BYTES))
    this.commit()
    this.ready = true
    this.#machine.roleChanged(this.status())
  }

  follow(): void {
    this.leading = false
    this.ready = false
    this.#machine.roleChanged(this.status())
  }

  /** Another member leads, in a term of its own. */
  followNext(): void {
    this.log.term += 1
    this.follow()
  }

  /** The role as it is, once more. */
  reportRole(): void {
    this.#machine.roleChanged(this.status())
  }

  wake(): void {
    if (!this.automatic || this.#scheduled) return
    this.#scheduled = true
    queueMicrotask(() => {
      this.#scheduled = false
      if (!this.stopped && this.ready) this.commit()
    })
  }

  /** Takes what the store has, as entries; returns how many. Lingering needs a fake clock. */
  propose(atOnce = true): number {
    let taken = 0
    for (;;) {
      const proposal = this.#source.take(atOnce)
      if (proposal === null) return taken
      proposal.seal(this.log.endPosition + ENTRY_HEADER_BYTES, this.log.timeMs)
      const { kind, flags, count, bytes } = proposal
      const entry = this.log.append(kind, flags, count, bytes)
      proposal.appended(entry.index, entry.term)
      taken += 1
    }
  }

  commit(upTo = Number.MAX_SAFE_INTEGER): void {
    if (this.ready) this.propose()
    const last = this.log.entries[Math.min(upTo, this.log.entries.length) - 1]
    if (last === undefined || last.index < this.log.commitIndex) return
    this.log.commitIndex = last.index
    this.log.committedPosition = last.position + last.bytes.length
    this.apply()
  }

  /** Applies committed entries, at most `entries` in one call. */
  apply(entries = Number.MAX_SAFE_INTEGER): void {
    while (this.appliedIndex < this.log.commitIndex) {
      const first = this.appliedIndex
      const end = Math.min(this.log.commitIndex, first + entries)
      this.appliedIndex = end
      this.#machine.apply(this.log.entries.slice(first, end))
    }
  }

  /** Returns whether the state machine asks the node not to apply more. */
  mustWait(): boolean {
    return this.#machine.mustWait?.() === true
  }

  /** The uncommitted tail is lost, as when another leader overwrites it. */
  loseTail(): void {
    this.log.entries.length = this.log.commitIndex
    this.log.endPosition = this.log.committedPosition
  }

  timeMs(): number {
    return this.log.timeMs
  }

  wallMs(): number {
    return this.log.timeMs + this.wallAheadMs
  }

  async readIndex(): Promise<number> {
    if (!this.ready) throw new NotLeaderError(null)
    return this.appliedIndex
  }

  spaceSeen(_space: unknown, trimTo: number): void {
    this.trimTo = trimTo
    this.spaceChecks += 1
  }

  expediteCommitNotices(): void {}

  readonly leaderUnfit = false

  async transferLeadership(): Promise<boolean> {
    return false
  }

  async handOver(): Promise<{ ok: boolean; reason: string }> {
    return { ok: false, reason: 'a fake' }
  }

  copies(): null {
    return null
  }

  addPeer(): void {}

  async changeMembership(): Promise<ChangeResult> {
    return this.forceRecover()
  }

  forceRecover(): ChangeResult {
    return { refusal: 'notLeader', text: 'a fake', leaderId: null }
  }

  async replication(): Promise<Replication> {
    return {
      endPosition: this.log.endPosition,
      leads: this.leading,
      followers: [],
      receivedBytesInSecond: 0,
      leaderPingedMs: 0
    }
  }

  async termPositions(): Promise<readonly TermPosition[]> {
    return []
  }

  async trimPrefix(index: number, position: number): Promise<void> {
    this.trims.push({ index, position })
    this.log.startPosition = position
  }

  snapshotFloor = Number.POSITIVE_INFINITY

  async snapshotForBackup(): Promise<Buffer> {
    throw new Error('a fake')
  }

  async manifestOf(): Promise<never> {
    throw new Error('a fake')
  }

  async readForBackup(): Promise<null> {
    return null
  }

  async verify(fromIndex: number, maxBytes: number): Promise<VerifiedRange> {
    const entries = await this.log.readEntries(fromIndex, maxBytes)
    let bytes = 0
    for (const entry of entries) bytes += entry.bytes.length
    return { nextIndex: fromIndex + entries.length, bytes, damagedEntries: 0, repairedUnits: 0 }
  }

  segments(): SegmentInfo[] {
    const segments: SegmentInfo[] = []
    for (let at = 0; at < this.log.entries.length; at += this.log.segmentEntries) {
      const first = this.log.entries[at]!
      const last =
        this.log.entries[Math.min(at + this.log.segmentEntries, this.log.entries.length) - 1]!
      if (first.position < this.log.startPosition) continue
      segments.push({
        firstPosition: first.position,
        bytes: last.position + last.bytes.length - first.position,
        firstIndex: first.index,
        lastTimeMs: last.timeMs,
        sealed: at + this.log.segmentEntries < this.log.entries.length
      })
    }
    return segments
  }

  status(): RaftStatus {
    return {
      group: 'g',
      logId: 'log',
      selfId: 'n0',
      term: this.log.term,
      role: this.stopped ? 'stopped' : this.leading ? 'leader' : 'follower',
      ready: this.ready,
      leaderId: this.leaderId,
      leaderBrokerAddress: null,
      leaderless: null,
      electionTimeoutMs: 0,
      sustainedSyncMs: 0,
      commitIndex: this.log.commitIndex,
      behind: 0,
      leaderCommit: 0,
      lastIndex: this.log.entries.length,
      appliedIndex: this.appliedIndex,
      durableIndex: this.durableIndex,
      trouble: null,
      lacksState: false,
      strangers: [],
      stopReason: null,
      peers: this.peerMatchIndexes.map((matchIndex, at) => ({
        id: `n${at + 1}`,
        connected: true,
        matchIndex,
        active: true,
        trimTo: 0,
        freePermille: 1000,
        voter: true,
        paused: false,
        diskBytes: 0,
        stateBytes: 0,
        settings: '',
        brokerAddress: null,
        capabilities: null,
        problem: null,
        ...this.peerFacts[at]
      })),
      membership: 'voter',
      configurationVersion: 1,
      configurationCommitted: true,
      members: [],
      snapshots: [],
      counters: NO_COUNTERS
    }
  }

  async stop(): Promise<void> {
    if (this.stopped) return
    this.stopped = true
    this.leading = false
    this.ready = false
    this.#machine.roleChanged(this.status())
  }
}
