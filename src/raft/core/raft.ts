import {
  helloOf,
  helloRejected,
  linkOf,
  markLeaderDead,
  receiveHello,
  tryBootstrap
} from './bootstrap.ts'
import { advanceLeaderCommit, becomeReadyWhenApplied, checkRecovered } from './commit.ts'
import { checkQuorum, partialFrame, receiveKeepAlive, sendKeepAlive } from './contact.ts'
import { followerStorageDone, receiveAppend } from './follower.ts'
import { entriesRead, heartbeats, sendPending } from './leaderSend.ts'
import { ageJoinRequests, keepsConnection } from './members.ts'
import { changeMembership, membershipTick } from './membership.ts'
import { snapshotFailed, snapshotReady } from './offers.ts'
import { panic } from './panic.ts'
import { ageVoterReports, forceRecover, recoverIfBehind } from './powerLossRecovery.ts'
import { propose } from './proposals.ts'
import { progressOf } from './quorum.ts'
import { readIndex } from './reads.ts'
import {
  continueRepair,
  maySkipNext,
  receiveRepair,
  receiveRepairReply,
  recordDamage,
  repairTick
} from './repair.ts'
import { receiveAppendReply } from './replies.ts'
import { becomeStopped, fatal } from './roles.ts'
import {
  isUseful,
  receiveSnapshotDone,
  receiveSnapshotOffer,
  snapshotAbandoned,
  snapshotCopied
} from './snapshots.ts'
import { RaftState } from './state.ts'
import {
  isTransferDue,
  startTransfer,
  stepDownIfDiskHangs,
  stepDownIfStuck,
  transferIfDegraded,
  transferTick,
  tryTimeoutNow
} from './transfer.ts'
import type {
  Configuration,
  Effect,
  EntrySummary,
  Event,
  HelloFacts,
  Member,
  Membership,
  Message,
  NodeId,
  PeerStatus,
  RaftCoreOptions,
  Rank,
  RoleName,
  SnapshotFacts
} from './types.ts'
import {
  campaign,
  electionTick,
  linkDownInCampaign,
  receiveTimeoutNow,
  receiveVote,
  receiveVoteReply,
  replaceStalledLeader,
  requestVoteOnLinkUp,
  voteSaved
} from './votes.ts'

/**
 * One node's consensus state machine: events in, effects out, no I/O. Its first event is `start`.
 */
export class Raft {
  readonly #s: RaftState
  readonly #self: RaftCoreOptions['peers'][number]

  /** `state` is for the exhaustive check, which compares states. */
  constructor(options: RaftCoreOptions, state: RaftState = new RaftState(options)) {
    const self = options.peers.find(peer => peer.id === options.selfId)
    if (self === undefined) panic(`${options.selfId} is not among its own peers`)
    this.#self = self
    this.#s = state
  }

  /**
   * Handles one event deterministically. Never throws because of a peer's input, only if the driver
   * breaks this contract. The list is valid until the next call; execute it in order before that.
   */
  step(event: Event): readonly Effect[] {
    const s = this.#s
    s.beginStep()
    if (s.role.kind === 'stopped') {
      this.#reject(event)
      return s.effects
    }
    if (s.started === (event.kind === 'start')) panic(`${event.kind} before or after the start`)
    this.#handle(event)
    this.#notifyIntact()
    return s.effects
  }

  #handle(event: Event): void {
    const s = this.#s
    switch (event.kind) {
      case 'start':
        this.#start()
        return
      case 'tick':
        this.#tick(event.count)
        return
      case 'receive':
        this.#receive(event.from, event.message, event.entries)
        return
      case 'propose':
        propose(s, event.entryKind, event.sizeBytes, event.token)
        return
      case 'storageDone':
        if (s.log.writeDone(event.writeSeq)) this.#onDiskProgress()
        return
      case 'repaired':
        if (!s.log.rewritten(event.index)) return
        continueRepair(s)
        this.#onDiskProgress()
        return
      case 'hardStateSaved':
        s.hardStateSaved(event.seq)
        voteSaved(s)
        return
      case 'storageFailed':
        fatal(s, `storage failed: ${event.reason}`, true)
        return
      case 'storageLatency':
        if (event.ms !== s.syncMs) s.syncChangedTick = s.nowTick
        s.syncMs = event.ms
        return
      case 'contact':
        partialFrame(s, event.peer)
        return
      case 'diskPressure':
        s.diskLevel = event.level
        s.freePermille = event.freePermille
        s.trimTo = event.trimTo ?? 0
        this.#transferIfDegraded()
        return
      case 'rank':
        s.rank = event.rank
        return
      case 'linkUp':
        this.#linkUp(event.peer, event.hello)
        return
      case 'linkDown':
        this.#linkDown(event.peer)
        return
      case 'hello':
        receiveHello(s, event.peer, event.hello)
        this.#campaignAtOnce()
        return
      case 'helloRejected':
        helloRejected(s, event.peer, event.code, event.remark)
        return
      case 'peerGone':
        s.electionTimeout.discardGap()
        markLeaderDead(s, event.peer)
        return
      case 'entriesRead':
        entriesRead(s, event.peer, event.requestId, event.firstIndex, event.sizesBytes)
        return
      case 'applied':
        this.#applied(event.index, event.lagBytes)
        return
      case 'readIndex':
        readIndex(s, event.id)
        return
      case 'transfer':
        startTransfer(s, event.target)
        return
      case 'changeMembership':
        changeMembership(s, event.requestId, event.change)
        return
      case 'acknowledgedBefore':
        recoverIfBehind(s, event)
        return
      case 'forceRecover':
        forceRecover(s, event.without)
        return
      case 'damaged':
        recordDamage(s, event.faults)
        this.#transferIfDegraded()
        return
      case 'snapshotReady':
        snapshotReady(s, event.peer, event.snapshot)
        return
      case 'snapshotFailed':
        snapshotFailed(s, event.peer, event.reason)
        return
      case 'snapshotCopied':
        snapshotCopied(s, event.snapshot)
        return
      case 'snapshotAbandoned':
        snapshotAbandoned(s, event.snapshotId, event.reason)
        return
      case 'trimmed':
        s.log.trimTo(event.firstIndex)
        return
      case 'stop':
        becomeStopped(s)
        return
    }
  }

  /** Notifies the driver once nothing is left to repair and the node is not recovering (R-D6). */
  #notifyIntact(): void {
    const s = this.#s
    if (s.intact === s.notifiedIntact) return
    s.notifiedIntact = s.intact
    if (s.intact) s.emit({ kind: 'whole' })
  }

  /** Rejects requests to a stopped node. */
  #reject(event: Event): void {
    const s = this.#s
    if (event.kind === 'propose') propose(s, event.entryKind, event.sizeBytes, event.token)
    else if (event.kind === 'readIndex') readIndex(s, event.id)
    else if (event.kind === 'transfer') startTransfer(s, event.target)
    else if (event.kind === 'changeMembership') changeMembership(s, event.requestId, event.change)
  }

  #start(): void {
    const s = this.#s
    s.started = true
    // The log has entries of a term that the hard state does not know (see the constructor of
    // RaftState).
    if (s.term > s.options.hardState.term) s.saveHardState()
    s.waitFullTimeout()
    if (s.commitIndex > 0) s.emit({ kind: 'committed', index: s.commitIndex })
    s.emitRoleChanged()
    tryBootstrap(s)
    this.#campaignAtOnce()
  }

  /** A sole voter need not wait for anyone. */
  #campaignAtOnce(): void {
    const s = this.#s
    if (s.role.kind !== 'follower' || s.voters.length !== 1 || !s.isVoter) return
    campaign(s)
  }

  #tick(count: number): void {
    const s = this.#s
    const role = s.role
    s.nowTick += count
    if (s.isSaving || s.nowTick < s.campaignBackoffTick) s.electionTimeout.activity()
    s.electionTimeout.tick(count, s.nowTick)
    ageVoterReports(s, count)
    ageJoinRequests(s, count)
    repairTick(s, count)
    switch (role.kind) {
      case 'follower':
        role.sinceReplyTicks += count
        electionTick(s, count)
        if (s.isSaving) sendKeepAlive(s)
        else replaceStalledLeader(s, count)
        return
      case 'preCandidate':
      case 'candidate':
        electionTick(s, count)
        return
      case 'leader':
        heartbeats(s, role, count)
        if (!checkQuorum(s, role) || stepDownIfStuck(s, role, count)) return
        if (stepDownIfDiskHangs(s, role)) return
        transferTick(s, role, count)
        membershipTick(s, role, count)
        return
      case 'stopped':
        return
    }
  }

  #receive(from: NodeId, message: Message, entries: readonly EntrySummary[]): void {
    const s = this.#s
    s.electionTimeout.activity()
    switch (message.type) {
      case 'append':
        receiveAppend(s, from, message, entries)
        return
      case 'appendReply':
        receiveAppendReply(s, from, message)
        return
      case 'keepAlive':
        receiveKeepAlive(s, from, message)
        return
      case 'vote':
        receiveVote(s, from, message)
        return
      case 'voteReply':
        receiveVoteReply(s, from, message)
        return
      case 'timeoutNow':
        receiveTimeoutNow(s, from, message)
        return
      case 'repair':
        receiveRepair(s, from, message)
        return
      case 'repairReply':
        receiveRepairReply(s, from, message, entries)
        return
      case 'snapshotOffer':
        receiveSnapshotOffer(s, from, message)
        return
      case 'snapshotDone':
        receiveSnapshotDone(s, from, message)
        return
    }
  }

  /** Handles progress of the disk: more of the log counts toward a quorum. */
  #onDiskProgress(): void {
    const s = this.#s
    if (s.role.kind === 'leader') advanceLeaderCommit(s, s.role)
    else if (s.role.kind === 'follower') followerStorageDone(s, s.role)
    checkRecovered(s)
    if (s.role.kind === 'leader' && s.role.transfer !== null) tryTimeoutNow(s, s.role)
  }

  #linkUp(peer: NodeId, hello: HelloFacts): void {
    const s = this.#s
    if (!receiveHello(s, peer, hello)) return
    const link = linkOf(s, peer)
    link.linked = true
    link.paddedTerm = 0
    requestVoteOnLinkUp(s, peer)
    if (s.role.kind !== 'leader') return
    const p = progressOf(s, s.role, peer)
    if (p === undefined) return
    const { log } = s
    // First guess at the follower's log: the search of R-L3, from its last entry.
    const guess = log.terms.findAtMost(Math.min(hello.lastIndex, log.lastIndex), hello.lastTerm)
    p.linkUp(hello, guess + 1)
    sendPending(s, s.role, p)
  }

  #linkDown(peer: NodeId): void {
    const s = this.#s
    linkOf(s, peer).linked = false
    linkDownInCampaign(s, peer)
    s.electionTimeout.interruptGap()
    if (s.role.kind === 'leader') progressOf(s, s.role, peer)?.linkDown(s.log.lastIndex)
  }

  #applied(index: number, lagBytes: number): void {
    const s = this.#s
    if (index > s.commitIndex) panic(`applied ${index}, committed is ${s.commitIndex}`)
    s.appliedIndex = Math.max(s.appliedIndex, index)
    s.applyLagBytes = lagBytes
    const wasDamaged = s.damaged
    s.log.faults.appliedIndex = Math.max(s.log.faults.appliedIndex, index)
    if (wasDamaged && !s.damaged) this.#onDiskProgress()
    if (s.role.kind === 'leader') becomeReadyWhenApplied(s, s.role)
  }

  #transferIfDegraded(): void {
    const s = this.#s
    if (s.role.kind === 'leader') transferIfDegraded(s, s.role)
  }

  /** Returns this node's fields for Hello and HelloReply. */
  hello(): HelloFacts {
    return helloOf(this.#s, this.#self)
  }

  /**
   * Returns false if a connection with this Hello must be closed. Call it for every connection, in
   * both directions, after `configurationChanged`.
   */
  keepsConnection(hello: HelloFacts): boolean {
    return keepsConnection(this.#s, hello)
  }

  get term(): number {
    return this.#s.term
  }

  get role(): RoleName {
    return this.#s.role.kind
  }

  get leaderId(): NodeId | null {
    return this.#s.leaderId
  }

  /** A leader whose own entry is committed and applied accepts proposals (R-E9). */
  get ready(): boolean {
    return this.#s.role.kind === 'leader' && this.#s.role.ready
  }

  /** The current election timeout, which adapts to gaps in contact (R-E14). */
  get electionTimeoutMs(): number {
    return this.#s.electionTimeout.ticks * this.#s.tickMs
  }

  /** Returns how long the member remains excluded as preferred leader (R-T3); 0 if it is not. */
  backoffMsOf(id: NodeId): number {
    return this.#s.backoff.remainingTicks(id, this.#s.nowTick) * this.#s.tickMs
  }

  /** Whether a `tick` of this count may begin a transfer. */
  mayHandOverIn(ticks: number): boolean {
    return this.#s.role.kind === 'leader' && isTransferDue(this.#s, this.#s.role, ticks)
  }

  /** Whether this leader rejects proposals because a transfer is in progress. */
  get isHandingOver(): boolean {
    return this.#s.role.kind === 'leader' && this.#s.role.transfer !== null
  }

  get commitIndex(): number {
    return this.#s.commitIndex
  }

  /** The commit index that this follower's leader has announced; otherwise 0. */
  get leaderCommit(): number {
    return this.#s.role.kind === 'follower' ? this.#s.role.leaderCommit : 0
  }

  get rank(): Rank {
    return this.#s.rank
  }

  /** Whether this node follows a leader whose rank is `unfit`. */
  get leaderUnfit(): boolean {
    const { role } = this.#s
    return role.kind === 'follower' && role.leaderUnfit
  }

  get firstIndex(): number {
    return this.#s.log.firstIndex
  }

  get lastIndex(): number {
    return this.#s.log.lastIndex
  }

  get lastTerm(): number {
    return this.#s.log.lastTerm
  }

  /** Durable under the flush mode. */
  get durableIndex(): number {
    return this.#s.log.durableIndex
  }

  get recovering(): boolean {
    return this.#s.recovering
  }

  get damaged(): boolean {
    return this.#s.damaged
  }

  /** Whether the replay may continue without its next entry (R-D14). */
  get maySkipNext(): boolean {
    return maySkipNext(this.#s)
  }

  /**
   * Applying has stopped, because the entries that the state lacks are trimmed here. Ends with a
   * switch to a snapshot.
   */
  get lacksState(): boolean {
    return this.#s.lacksState
  }

  /** Whether this node cannot store or lacks the snapshot's entries, or lacks its state. */
  needsSnapshot(snapshot: SnapshotFacts): boolean {
    return this.#s.role.kind !== 'stopped' && isUseful(this.#s, snapshot)
  }

  /**
   * The current configuration: the newest in the log, committed or not (R-M3). null if this node
   * belongs to no group yet.
   */
  get configuration(): Configuration | null {
    return this.#s.configuration
  }

  /**
   * Returns the configuration that was in effect when `index` was the last entry, and the index of
   * its own entry (0 for the bootstrap members); null if unknown.
   */
  configurationAt(index: number): { index: number; configuration: Configuration } | null {
    const { log, configuration } = this.#s
    const known = log.configurations.findLast(at => at.index <= index)
    if (known !== undefined) return known
    return configuration === null || log.configurations.length > 0
      ? null
      : { index: 0, configuration }
  }

  /** The newest configuration that is known to be committed; null if none is. */
  get committedConfiguration(): Configuration | null {
    return this.#s.committedConfiguration?.configuration ?? null
  }

  /** Members to connect to: those of all configurations that may still take effect, newest last. */
  get possibleMembers(): readonly Member[] {
    return this.#s.possibleMembers
  }

  get membership(): Membership {
    return this.#s.membership
  }

  /** The voters that lack the last committed entry; empty during a transfer, and on a follower. */
  votersBehindCommit(): NodeId[] {
    const { role, commitIndex } = this.#s
    const ids: NodeId[] = []
    if (role.kind !== 'leader' || this.isHandingOver) return ids
    for (const p of role.progress.values())
      if (p.voter && p.state === 'replicate' && p.matchIndex < commitIndex) ids.push(p.id)
    return ids
  }

  /** One for each other member while this node leads, else empty. */
  peerStatuses(): PeerStatus[] {
    const s = this.#s
    if (s.role.kind !== 'leader') return []
    return [...s.role.progress.values()].map(p => p.status(s.electionTimeout.ticks))
  }
}
