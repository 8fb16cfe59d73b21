import {
  type Configuration,
  type Effect,
  EntryKind,
  EntryLocations,
  type EntrySummary,
  type Event,
  type Fault,
  Faults,
  type HardStateFacts,
  type Limits,
  LogIndex,
  type Member,
  type Message,
  type NodeId,
  Raft,
  type RaftCoreOptions,
  RepairResult,
  type SnapshotFacts,
  TermMap,
  type Truncation
} from '../../../src/raft/core/index.ts'
import { RaftState } from '../../../src/raft/core/state.ts'
import type { Invariants, TestEntry } from './invariants.ts'

/** As those of the store. */
const RANK_REASONS = {
  unfit: 'no name server lists this node, so clients cannot find it',
  limited: 'this node is still indexing tiered storage',
  refusal: (id: string) =>
    `clients would not find ${id}, which no name server lists: see its namesrvAddr`
}

export type AppendOwn = Extract<Effect, { kind: 'appendOwn' }>
type SaveHardState = Extract<Effect, { kind: 'saveHardState' }>

type Write =
  | { readonly seq: number; readonly kind: 'append'; readonly entries: readonly TestEntry[] }
  | {
      readonly seq: number
      readonly kind: 'cut'
      readonly fromIndex: number
      readonly forgets: boolean
      /** Damaged entries, which stay damaged if the process dies before this. */
      readonly bad: readonly number[]
    }
  | { readonly seq: number; readonly kind: 'rewrite'; readonly entry: TestEntry }

/** Content of a manifest in this model: the log up to its entry, and where that log starts. */
export interface TestSnapshot {
  readonly facts: SnapshotFacts
  /** In which it was offered. */
  readonly term: number
  readonly startIndex: number
  readonly entries: readonly TestEntry[]
  readonly configuration: Configuration
}

export interface NodeSettings {
  readonly flush: 'sync' | 'async'
  readonly preferredLeaderId: NodeId | null
  readonly segmentBytes: number
  readonly limits: Partial<Limits>
  readonly forceRecoverWithout: readonly NodeId[]
}

export const defaultSettings: NodeSettings = {
  flush: 'sync',
  preferredLeaderId: null,
  segmentBytes: 1 << 30,
  limits: {},
  forceRecoverWithout: []
}

/** Services that the environment provides to a node. */
export interface Environment {
  readonly invariants: Pick<Invariants, 'fail' | 'leads' | 'voted' | 'stored' | 'commits'>
  /** Everything that was ever offered, by its id. */
  readonly snapshots: Map<string, TestSnapshot>
  /** Returns the header CRC of a leader's new entry, which identifies it. */
  crcOf(entry: AppendOwn, prevCrc: number): number
  transmit(from: NodeId, to: NodeId, message: Message, entries: readonly TestEntry[]): void
  /** Effects that are neither storage nor messages. */
  note(node: TestNode, effect: Effect): void
  recordEvent(node: TestNode, event: Event): void
  /** How many of these have this entry where an acknowledgement of theirs would count from. */
  countDurable(entry: TestEntry, voters: readonly Member[]): number
}

/**
 * One core with a model of its disk. A write is issued, then written (page cache), then synced; SYNC_FLUSH reports it
 * when synced, ASYNC_FLUSH when written. `kill -9` keeps what is written, a power loss what is synced.
 */
export class TestNode {
  readonly id: NodeId
  readonly environment: Environment
  settings: NodeSettings
  peers: readonly NodeId[]
  core: Raft | null = null
  /** State of the last core that was started. */
  state: RaftState | null = null
  /** The core's; this disk completes its own entries in it, as the log does. */
  #index: LogIndex | null = null
  /** Why it ended by itself. */
  ended = ''
  uid: string
  incarnation = 0

  hard: HardStateFacts = { term: 0, vote: null, founders: null, clusterId: '' }
  saves: SaveHardState[] = []
  /** As the process sees it. */
  log: TestEntry[] = []
  written: TestEntry[] = []
  synced: TestEntry[] = []
  writes: Write[] = []
  committed = 0
  applied = 0
  /** Commit that the persisted state machine knows of. */
  savedCommit = 0
  /** The next start applies entries again from here, although it knows them to be committed. */
  replaysFrom = Number.POSITIVE_INFINITY
  /** Whether the tables have those entries (R-D14). */
  replaysIndexesOnly: boolean = false
  recoverNext: boolean = false
  /** ASYNC: what it had acknowledged and lost; such a node does not vote until it has it back (R-D6). */
  lost: readonly TestEntry[] = []
  /** Durable entries of former disks. Their acknowledgements were true at the time. */
  readonly graves = new Map<string, readonly TestEntry[]>()
  /** Configuration entries whose write was begun: they have a file of their own, synced before. */
  taken: TestEntry[] = []
  /** Entries whose bytes on this disk are bad. */
  readonly bad = new Set<number>()
  /**
   * Damaged entries without any known header: their index units are gone too. Each run of them is
   * named at its end by what follows.
   */
  readonly headless = new Set<number>()
  /** Entries up to here are trimmed: they stay in the lists above for the checks, and nobody may read them. */
  startIndex = 0
  /** The state database is gone, and what made it is trimmed. */
  stateLost: boolean = false
  /** Peers for which a snapshot is to be made ready. */
  snapshotRequests: NodeId[] = []
  /** The copy under way. */
  copying: SnapshotFacts | null = null
  /** The core has stopped: the copy replaces the log. */
  switching: SnapshotFacts | null = null
  /** Found while replies waited for the hard state: those may still speak of them as whole. */
  readonly #badSinceReply = new Set<number>()
  #backup: {
    hard: HardStateFacts
    written: readonly TestEntry[]
    taken: readonly TestEntry[]
    savedCommit: number
  } | null = null
  readRequests: Extract<Effect, { kind: 'readEntries' }>[] = []
  reads = new Map<number, number>()
  #stepEntries: readonly EntrySummary[] = []

  constructor(
    id: NodeId,
    peers: readonly NodeId[],
    settings: NodeSettings,
    environment: Environment
  ) {
    this.id = id
    this.uid = `uid-${id}`
    this.peers = peers
    this.settings = settings
    this.environment = environment
  }

  get up(): boolean {
    return this.core !== null
  }

  /** Whether it has an address for that node: by its file, or by the configuration. */
  knows(id: NodeId): boolean {
    const members = this.core?.configuration?.members ?? []
    return this.peers.includes(id) || members.some(member => member.id === id)
  }

  boot(seed: number): void {
    this.incarnation++
    const log = this.written
    // A node that never took in a configuration never took in an entry.
    if (log.length === 0 && this.taken.length === 0) this.recoverNext = false
    this.copying = null
    // Entries found after the start are synced before anything counts (R-D2).
    this.synced = [...log]
    this.log = [...log]
    // Every start finds what is bad on the disk, unless that was cut or lost.
    for (const index of [...this.bad]) if (index > log.length) this.bad.delete(index)
    for (const index of [...this.headless]) if (!this.bad.has(index)) this.headless.delete(index)
    const before = log[this.startIndex - 1]
    const terms = new TermMap(this.startIndex, before?.term ?? 0)
    const positions = new EntryLocations({
      index: this.startIndex,
      position: before === undefined ? 0 : before.positionBytes + before.sizeBytes,
      sizeBytes: 0,
      headerCrc: before?.headerCrc ?? 0
    })
    for (const { index, term, positionBytes, sizeBytes, headerCrc } of log.slice(this.startIndex)) {
      // An unknown term is assumed to be the previous one, and the position is uncertain.
      const isKnown = !this.headless.has(index)
      terms.append(index, isKnown || index === this.startIndex + 1 ? term : terms.lastTerm)
      positions.addRecovered(positionBytes, isKnown ? sizeBytes : 0, isKnown ? headerCrc : 0)
    }
    let position = 0
    const faults = [...this.bad]
      .sort((a, b) => a - b)
      .map((index): Fault => {
        const fault = this.faultOf(log[index - 1] as TestEntry)
        if (!this.headless.has(index)) return fault
        const named = !this.bad.has(index + 1) || !this.headless.has(index + 1)
        // Only the first of a sequence has a known position, which the scan assumes for all of
        // them.
        if (!this.headless.has(index - 1)) position = fault.position
        return { ...fault, position, term: null, headerCrc: named ? fault.headerCrc : null }
      })
    this.#index = new LogIndex(terms, positions, new Faults(faults))
    const options: RaftCoreOptions = {
      selfId: this.id,
      selfUid: this.uid,
      incarnation: this.incarnation,
      peers: this.peers.map(id => ({
        id,
        raftAddress: `${id}:40911`,
        brokerAddress: `${id}:10911`
      })),
      preferredLeaderId: this.settings.preferredLeaderId,
      segmentBytes: this.settings.segmentBytes,
      seed,
      newClusterId: `group-of-${this.id}`,
      configurationBodyBytes: (c: Configuration) => 40 * c.members.length,
      hardState: this.hard,
      log: {
        index: this.#index,
        configurations: this.taken
          .filter(entry => log[entry.index - 1]?.headerCrc === entry.headerCrc)
          .map(entry => ({
            index: entry.index,
            configuration: entry.configuration as Configuration
          })),
        lostConfigurations: this.taken
          .filter(entry => log[entry.index - 1]?.headerCrc !== entry.headerCrc)
          .map(entry => entry.configuration as Configuration)
      },
      knownCommit: this.savedCommit,
      appliedIndex: this.stateLost
        ? 0
        : Math.min(this.savedCommit, log.length, this.replaysFrom - 1),
      skippableIndex: this.replaysIndexesOnly ? this.savedCommit : undefined,
      recovering: this.recoverNext,
      forceRecoverWithout: this.settings.forceRecoverWithout,
      limits: this.settings.limits
    }
    this.ended = ''
    this.state = new RaftState({ ...options, rankReasons: RANK_REASONS })
    this.core = new Raft(options, this.state)
    this.committed = this.core.commitIndex
    this.applied = this.stateLost
      ? 0
      : Math.min(this.savedCommit, this.committed, this.replaysFrom - 1)
    this.replaysFrom = Number.POSITIVE_INFINITY
    this.replaysIndexesOnly = false
    this.step({ kind: 'start' })
  }

  step(event: Event): void {
    const core = this.core
    if (core === null) return
    this.environment.recordEvent(this, event)
    this.#stepEntries = event.kind === 'receive' ? event.entries : []
    for (const effect of core.step(event)) {
      this.#relocateOut(effect)
      this.environment.note(this, effect)
    }
  }

  #relocateOut(effect: Effect): void {
    switch (effect.kind) {
      case 'saveHardState':
        this.saves.push(effect)
        return
      case 'appendOwn': {
        const prevCrc = this.log[effect.index - 2]?.headerCrc ?? 0
        const entry: TestEntry = {
          index: effect.index,
          term: effect.term,
          positionBytes: effect.positionBytes,
          sizeBytes: effect.sizeBytes,
          headerCrc: this.environment.crcOf(effect, prevCrc),
          kind: effect.entryKind,
          configuration: effect.configuration,
          prevCrc
        }
        const { index, term, positionBytes, sizeBytes, headerCrc } = entry
        this.#index?.complete(index, term, positionBytes, sizeBytes, headerCrc)
        this.#store([entry], effect.writeSeq)
        return
      }
      case 'appendReceived': {
        const entries = this.#stepEntries.filter(
          entry => entry.index >= effect.firstIndex && entry.index <= effect.lastIndex
        ) as TestEntry[]
        this.#store(entries, effect.writeSeq)
        return
      }
      case 'cut': {
        if (effect.fromIndex <= this.committed)
          this.environment.invariants.fail(
            `${this.id} cuts ${effect.fromIndex}, committed ${this.committed}`
          )
        // Only the way out of R-D6w cuts what a leader has: from its first fault on, before it writes.
        if (this.core?.role === 'leader' && !this.bad.has(effect.fromIndex))
          this.environment.invariants.fail(
            `leader append-only: ${this.id} leads and cuts ${effect.fromIndex}`
          )
        this.#checkCut(effect)
        this.log.length = effect.fromIndex - 1
        const bad = [...this.bad].filter(index => index >= effect.fromIndex)
        for (const index of bad) this.bad.delete(index)
        this.writes.push({
          seq: effect.writeSeq,
          kind: 'cut',
          fromIndex: effect.fromIndex,
          forgets: effect.forgets,
          bad
        })
        return
      }
      case 'rewrite': {
        const entry = this.#stepEntries.find(e => e.index === effect.index) as TestEntry
        if (this.log[effect.index - 1]?.headerCrc !== entry.headerCrc)
          this.environment.invariants.fail(
            `${this.id} heals entry ${effect.index} with another one`
          )
        this.writes.push({ seq: effect.writeSeq, kind: 'rewrite', entry })
        return
      }
      case 'send':
        this.#send(effect.to, effect.message)
        return
      case 'readEntries':
        this.readRequests.push(effect)
        return
      case 'committed':
        this.#commit(effect.index)
        return
      case 'serveRepair': {
        const entry = this.log[effect.index - 1] as TestEntry
        const have = entry.headerCrc === effect.headerCrc && !this.bad.has(effect.index)
        const response = have
          ? RepairResult.have
          : effect.asLeader
            ? RepairResult.leaders
            : RepairResult.none
        const { index, term, prevTerm } = effect
        const entries = response === RepairResult.none ? [] : [entry]
        this.environment.transmit(
          this.id,
          effect.to,
          { type: 'repairReply', index, answer: response, term, prevTerm },
          entries
        )
        return
      }
      case 'roleChanged':
        if (effect.role === 'leader') {
          if (this.hard.term !== effect.term || this.hard.vote !== this.id)
            this.environment.invariants.fail(
              `${this.id} leads term ${effect.term} before its vote is durable`
            )
          this.environment.invariants.leads(this.id, this.uid, effect.term, this.log)
        }
        return
      case 'offerSnapshot':
        if (!this.snapshotRequests.includes(effect.peer)) this.snapshotRequests.push(effect.peer)
        return
      case 'installSnapshot':
        this.copying = effect.snapshot
        return
      case 'dropSnapshot':
        this.copying = null
        return
      case 'switchLog':
        if (effect.snapshot.index <= this.committed && !this.stateLost)
          this.environment.invariants.fail(
            `${this.id} changes over to snapshot ${effect.snapshot.snapshotId}, committed ${this.committed}`
          )
        this.switching = effect.snapshot
        return
      case 'saveRecovering':
        this.recoverNext = true
        return
      case 'whole':
        this.taken = this.taken.filter(
          entry => this.log[entry.index - 1]?.headerCrc === entry.headerCrc
        )
        this.recoverNext = false
        this.lost = []
        return
      case 'fatal':
        this.ended = effect.reason
        return
      case 'refuseHello':
      case 'proposalRefused':
      case 'readReady':
      case 'readFailed':
      case 'transferBegan':
      case 'transferEnded':
      case 'membershipEnded':
      case 'configurationChanged':
      case 'report':
        return
    }
  }

  /** The index has moved on, so the effect itself specifies what to truncate. */
  #checkCut({ fromIndex, end, lastTerm, lastHeaderCrc, positions }: Truncation): void {
    const last = this.log[fromIndex - 2]
    const isRight =
      end === (last === undefined ? 0 : last.positionBytes + last.sizeBytes) &&
      lastTerm === (last?.term ?? 0) &&
      lastHeaderCrc === (last?.headerCrc ?? 0) &&
      positions.length === this.log.length - fromIndex + 1 &&
      // Where a lost header stood is an estimate.
      positions.every(
        (position, at) =>
          this.headless.has(fromIndex + at) ||
          position === this.log[fromIndex + at - 1]?.positionBytes
      )
    if (!isRight) this.environment.invariants.fail(`${this.id} cuts ${fromIndex} by wrong facts`)
  }

  #store(entries: readonly TestEntry[], seq: number): void {
    for (const entry of entries) {
      if (entry.index !== this.log.length + 1)
        this.environment.invariants.fail(
          `${this.id} appends ${entry.index} behind ${this.log.length}`
        )
      if (entry.prevCrc !== (this.log[entry.index - 2]?.headerCrc ?? 0))
        this.environment.invariants.fail(`${this.id}: the chain of CRCs breaks at ${entry.index}`)
      this.environment.invariants.stored(entry)
      this.log.push(entry)
    }
    this.writes.push({ seq, kind: 'append', entries })
  }

  #commit(index: number): void {
    if (index < this.committed)
      this.environment.invariants.fail(
        `${this.id}: commit falls from ${this.committed} to ${index}`
      )
    if (this.core?.role === 'leader') {
      const entry = this.log[index - 1] as TestEntry
      const voters = this.core.configuration?.members.filter(m => m.role === 'voter') ?? []
      const durable = this.environment.countDurable(entry, voters)
      if (durable < (voters.length >> 1) + 1)
        this.environment.invariants.fail(
          `commit rule: ${this.id} commits ${index}, durable on ${durable} of ${voters.length} only`
        )
      if (entry.term !== this.core.term)
        this.environment.invariants.fail(
          `commit rule: ${this.id} commits ${index} of an older term`
        )
      const by = this.log.findLast(({ configuration }) => configuration !== null)
      if (by !== undefined && this.durableLog[by.index - 1]?.headerCrc !== by.headerCrc)
        this.environment.invariants.fail(
          `commit rule: ${this.id} commits ${index} by configuration ${by.index}, which its disk does not have (R-M7)`
        )
    }
    this.environment.invariants.commits(
      this.id,
      this.core?.term ?? 0,
      this.committed + 1,
      index,
      this.log
    )
    this.committed = index
  }

  /** The disk of which an acknowledgement may speak. */
  get durableLog(): readonly TestEntry[] {
    return this.settings.flush === 'sync' ? this.synced : this.written
  }

  #send(to: NodeId, message: Message): void {
    this.#checkPersistence(message)
    if (message.type === 'append' && message.count > 0 && message.prevIndex < this.startIndex)
      this.environment.invariants.fail(
        `${this.id} sends the trimmed entry ${message.prevIndex + 1}`
      )
    const entries =
      message.type === 'append'
        ? this.log.slice(message.prevIndex, message.prevIndex + message.count)
        : []
    this.environment.transmit(this.id, to, message, entries)
  }

  /** The table of what must be durable before what leaves, by this model's own disk. */
  #checkPersistence(message: Message): void {
    const { invariants } = this.environment
    if (message.type === 'appendReply') {
      if (this.hard.term < message.term)
        invariants.fail(
          `persistence: ${this.id} answers in term ${message.term}, saved ${this.hard.term}`
        )
      for (let index = 1; index <= message.match; index++) {
        const entry = this.log[index - 1]
        if (entry === undefined || this.durableLog[index - 1]?.headerCrc !== entry.headerCrc)
          invariants.fail(
            `persistence: ${this.id} acknowledges ${message.match} without ${index} durable`
          )
        // R-D13
        const isNeeded =
          index >
          Math.max(
            this.applied,
            this.state?.options.skippableIndex ?? this.state?.options.appliedIndex ?? 0
          )
        if (isNeeded && this.bad.has(index) && !this.#badSinceReply.has(index))
          invariants.fail(`${this.id} acknowledges the damaged entry ${index}`)
      }
    }
    if (message.type === 'voteReply' && !message.pre) {
      if (this.hard.term < message.term)
        invariants.fail(`persistence: ${this.id} answers a vote in unsaved term ${message.term}`)
      if (message.granted && this.hard.vote === null)
        invariants.fail(`persistence: ${this.id} grants an unsaved vote`)
    }
  }

  /** A read finds that this entry's bytes have changed. */
  findDamage(entry: TestEntry): void {
    this.bad.add(entry.index)
    if (this.saves.length > 0) this.#badSinceReply.add(entry.index)
    this.step({ kind: 'damaged', faults: [this.faultOf(entry)] })
  }

  faultOf({ index, term, headerCrc, positionBytes, sizeBytes }: TestEntry): Fault {
    return { index, position: positionBytes, sizeBytes, term, headerCrc }
  }

  /** The oldest hard state on its way becomes durable. */
  finishSave(): boolean {
    const save = this.saves.shift()
    if (save === undefined) return false
    this.#applySave(save)
    this.step({ kind: 'hardStateSaved', seq: save.seq })
    if (this.saves.length === 0) this.#badSinceReply.clear()
    return true
  }

  #applySave(save: SaveHardState): void {
    if (save.term < this.hard.term)
      this.environment.invariants.fail(
        `${this.id}: saved term falls from ${this.hard.term} to ${save.term}`
      )
    this.hard = {
      term: save.term,
      vote: save.vote,
      founders: save.founders as readonly Member[] | null,
      clusterId: save.clusterId
    }
    this.environment.invariants.voted(this.uid, save.term, save.vote)
  }

  /** The oldest write reaches the page cache, and with SYNC_FLUSH the disk. */
  finishWrite(): boolean {
    const write = this.writes.shift()
    if (write === undefined) return false
    this.#take(write)
    apply(this.written, write)
    if (write.kind === 'rewrite') this.bad.delete(write.entry.index)
    // A truncation (R-L5) and the first entry of a term (R-D12) are always synced.
    const isSynced = write.kind !== 'append' || write.entries.some(e => e.kind === EntryKind.noop)
    if (this.settings.flush === 'sync' || isSynced) this.synced = [...this.written]
    if (write.kind === 'rewrite') this.step({ kind: 'repaired', index: write.entry.index })
    else this.step({ kind: 'storageDone', writeSeq: write.seq })
    return true
  }

  /** ASYNC_FLUSH: the periodic fdatasync. */
  sync(): void {
    this.synced = [...this.written]
  }

  finishApply(): boolean {
    if (this.core === null || this.stateLost || this.applied >= this.committed) return false
    const next = this.applied + 1
    const isReplay = next <= (this.state?.options.skippableIndex ?? 0)
    if (isReplay && this.bad.has(next) && !this.core.maySkipNext) return false
    this.applied = this.committed
    this.#persistState()
    this.step({ kind: 'applied', index: this.applied, lagBytes: 0 })
    return true
  }

  /** Derived state is persisted up to the own synced index only (R-D5): of the log as it is now, not of what is being cut. */
  #persistState(): void {
    let synced = this.savedCommit
    while (
      synced < this.applied &&
      !this.#isBeingCut(synced + 1) &&
      this.synced[synced]?.headerCrc === (this.log[synced] as TestEntry).headerCrc
    )
      synced++
    this.savedCommit = synced
  }

  /** Does what happens with time anyway: syncs the log, then persists the state. */
  checkpoint(): void {
    this.sync()
    if (this.core !== null && !this.stateLost) this.#persistState()
  }

  #isBeingCut(index: number): boolean {
    return this.writes.some(write => write.kind === 'cut' && write.fromIndex <= index)
  }

  finishRead(): boolean {
    const request = this.readRequests.shift()
    if (request === undefined) return false
    const sizesBytes: number[] = []
    let bytes = 0
    for (let index = request.firstIndex; index <= request.lastIndex; index++) {
      const size = this.log[index - 1]?.sizeBytes
      if (index <= this.startIndex || size === undefined || this.bad.has(index)) break
      if (sizesBytes.length > 0 && bytes + size > request.maxBytes) break
      bytes += size
      sizesBytes.push(size)
    }
    const { peer, requestId, firstIndex } = request
    this.step({ kind: 'entriesRead', peer, requestId, firstIndex, sizesBytes })
    return true
  }

  /** A snapshot for the next peer that needs one; as fresh as the persisted state. */
  finishSnapshot(): boolean {
    const peer = this.snapshotRequests.shift()
    if (peer === undefined || this.core === null) return false
    const last = this.log[this.savedCommit - 1]
    // The one in force then; a later one may yet be cut.
    const configuration =
      this.log.slice(0, this.savedCommit).findLast(entry => entry.configuration !== null)
        ?.configuration ?? null
    const whole = ![...this.bad].some(index => index <= this.savedCommit)
    if (
      last === undefined ||
      this.savedCommit < this.startIndex ||
      configuration === null ||
      !whole
    ) {
      this.step({ kind: 'snapshotFailed', peer, reason: 'nothing to give' })
      return true
    }
    const { index, term: indexTerm, headerCrc } = last
    const facts = { snapshotId: `${this.id}-${index}`, index, indexTerm, headerCrc }
    const { startIndex } = this
    const entries = this.log.slice(0, index)
    const { term } = this.core
    this.environment.snapshots.set(facts.snapshotId, {
      facts,
      term,
      startIndex,
      entries,
      configuration
    })
    this.step({ kind: 'snapshotReady', peer, snapshot: facts })
    return true
  }

  /** The copy under way is whole. */
  finishCopy(): boolean {
    if (this.copying === null || this.core === null) return false
    const snapshot = this.copying
    this.copying = null
    this.step({ kind: 'snapshotCopied', snapshot })
    return true
  }

  /** The log is closed in order, what was asked for is on the disk, and the hard state names the copy; then all is opened again. */
  finishSwitch(seed: number): boolean {
    const facts = this.switching
    if (facts === null) return false
    this.switching = null
    for (const write of this.writes.splice(0)) apply(this.written, write)
    for (const save of this.saves) this.#applySave(save)
    const snapshot = this.environment.snapshots.get(facts.snapshotId) as TestSnapshot
    const { index } = facts
    const isThere = index >= this.startIndex
    const kept = isThere && this.written[index - 1]?.headerCrc === facts.headerCrc
    if (!kept && index < this.committed)
      this.environment.invariants.fail(
        `${this.id} changes over to ${facts.snapshotId} and loses what is committed`
      )
    this.written = [...snapshot.entries, ...(kept ? this.written.slice(index) : [])]
    this.synced = [...this.written]
    for (const at of [...this.bad]) if (at <= index) this.bad.delete(at)
    this.headless.clear()
    this.startIndex = snapshot.startIndex
    this.savedCommit = index
    this.stateLost = false
    this.taken = [
      ...snapshot.entries.filter(entry => entry.configuration !== null),
      ...(kept ? this.taken.filter(entry => entry.index > index) : [])
    ]
    const { clusterId, members } = snapshot.configuration
    this.hard = { ...this.hard, clusterId, founders: this.hard.founders ?? members }
    this.#gone()
    this.boot(seed)
    return true
  }

  /** Entries below `firstIndex` go, as far as the persisted state does not need them. */
  trim(firstIndex: number): boolean {
    const first = Math.min(firstIndex, this.savedCommit + 1)
    if (this.core === null || first <= this.startIndex + 1) return false
    if (first - 1 > this.applied || first > this.log.length) return false
    this.startIndex = first - 1
    for (const index of [...this.bad]) if (index < first) this.bad.delete(index)
    this.step({ kind: 'trimmed', firstIndex: first })
    return true
  }

  /** `kill -9`: writes and saves under way may have reached the page cache, in order. */
  kill(writesKept: number, savesKept: number): void {
    for (const write of this.writes.splice(0, writesKept)) {
      this.#take(write)
      apply(this.written, write)
    }
    for (const save of this.saves.slice(0, savesKept)) this.#applySave(save)
    this.#gone()
  }

  /**
   * Power loss: what is not synced goes, except a part of the write under way: `entriesKept` of its entries. With SYNC
   * a record that is left torn makes the next start recovering, with ASYNC every such start is (R-D6).
   */
  losePower(entriesKept: number, savesKept: number): void {
    const kept = [...this.synced]
    // The configurations of a write are synced beside the log before it begins (R-M3).
    const torn = this.writes[0]
    if (this.settings.flush === 'sync' && torn?.kind === 'append' && entriesKept > 0)
      this.#take(torn)
    const unsynced =
      this.settings.flush === 'sync'
        ? this.writes[0]?.kind === 'append'
          ? this.writes[0].entries
          : []
        : this.written.slice(kept.length)
    kept.push(...unsynced.slice(0, entriesKept))
    if (this.settings.flush === 'async') this.lost = this.written
    this.written = kept
    this.synced = [...kept]
    for (const save of this.saves.slice(0, savesKept)) this.#applySave(save)
    if (this.settings.flush === 'async' || entriesKept < unsynced.length) this.recoverNext = true
    this.#gone()
  }

  #take(write: Write): void {
    if (write.kind === 'cut')
      for (const index of this.headless) if (index >= write.fromIndex) this.headless.delete(index)
    if (write.kind === 'append')
      this.taken.push(...write.entries.filter(entry => entry.configuration !== null))
    else if (write.kind === 'cut' && write.forgets) {
      this.recoverNext = true
      this.lost = [...this.written]
    } else if (write.kind === 'cut')
      this.taken = this.taken.filter(entry => entry.index < write.fromIndex)
  }

  #gone(): void {
    this.core = null
    for (const write of this.writes)
      if (write.kind === 'cut') for (const index of write.bad) this.bad.add(index)
    // A repaired entry has its header again, even if it is damaged anew before the next start.
    for (const index of this.headless) if (!this.bad.has(index)) this.headless.delete(index)
    this.writes = []
    this.saves = []
    this.readRequests = []
    this.snapshotRequests = []
    this.copying = null
    this.switching = null
    this.#badSinceReply.clear()
    this.reads.clear()
  }

  /** Copies the disk of a node that is down. */
  backup(): void {
    const { hard, written, taken, savedCommit } = this
    this.#backup = { hard, written: [...written], taken: [...taken], savedCommit }
  }

  /** An older copy replaces its disk, and is known to be one (R-D7). */
  putBack(): void {
    if (this.#backup === null) throw new Error(`${this.id} has no backup`)
    const { hard, written, taken, savedCommit } = this.#backup
    this.graves.set(this.uid, [...this.durableLog])
    this.lost = this.written
    this.hard = hard
    this.written = [...written]
    this.synced = [...written]
    this.taken = [...taken]
    this.savedCommit = savedCommit
    this.recoverNext = true
  }

  /** While it is down: what it made of the log is gone, and is made again as far as the log goes back. */
  loseState(): void {
    this.stateLost = this.startIndex > 0
    if (!this.stateLost) this.savedCommit = 0
  }

  /** An empty disk under the same id. Its acknowledgements counted, and their entries are gone. */
  wipe(): void {
    this.graves.set(this.uid, [...this.durableLog])
    this.uid = `${this.uid}'`
    this.incarnation = 0
    this.hard = { term: 0, vote: null, founders: null, clusterId: '' }
    this.log = []
    this.written = []
    this.synced = []
    this.startIndex = 0
    this.savedCommit = 0
    this.stateLost = false
    this.recoverNext = false
    this.lost = []
    this.taken = []
    this.bad.clear()
  }
}

function apply(log: TestEntry[], write: Write): void {
  if (write.kind === 'append') log.push(...write.entries)
  else if (write.kind === 'cut') log.length = Math.min(log.length, write.fromIndex - 1)
}
