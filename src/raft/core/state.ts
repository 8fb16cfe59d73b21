import { ElectionTimeout } from './electionTimeout.ts'
import { Generator } from './generator.ts'
import { LeaderBackoff } from './leaderBackoff.ts'
import { type ConfigurationAt, LogState } from './logState.ts'
import type { Progress } from './progress.ts'
import { DEFAULT_LIMITS, DEFAULT_TIMINGS, type TickTimings, toTicks } from './settings.ts'
import {
  type AppendReplyMessage,
  type Configuration,
  type DiskLevel,
  type Effect,
  type HelloFacts,
  type Limits,
  type Member,
  type MemberRole,
  type Membership,
  type Message,
  type NodeId,
  type RaftCoreOptions,
  Rank,
  type Uid,
  type VoteReplyMessage
} from './types.ts'

export interface FollowerRole {
  readonly kind: 'follower'
  /** Leader of this term; null if unknown. */
  leaderId: NodeId | null
  /** Incarnation of the leader's process at its last message; 0 if unknown. */
  leaderIncarnation: number
  /** Whether the leader's process is known to be dead. Reset by the next append. */
  leaderGone: boolean
  /**
   * Last damaged entry that replication skipped and has not verified yet.
   */
  passedIndex: number
  /** The leader's commit index, as far as the log was proven to match. */
  provedCommit: number
  /**
   * The leader's commit index as sent to this incarnation. Covers everything acknowledged before
   * the start (R-D6).
   */
  leaderCommit: number
  /** Whether a node with a shorter log has timed out on the leader since the last append. */
  isNeeded: boolean
  /** Ticks with uncommitted entries since the last commit (R-E18). */
  commitWaitTicks: number
  /** Tick of each peer's last request for a pre-vote with a log that is not ahead (R-E18). */
  readonly preVoteTicks: Map<NodeId, number>
  /** Tick of each peer's last request to repair an entry that is not committed here (R-E19). */
  readonly faultTicks: Map<NodeId, number>
  /** Whether the leader's rank is `unfit`. */
  leaderUnfit: boolean
  lastStreamSeq: number
  lastReadSeq: number
  /** Entries were accepted and their write has not been acknowledged yet. */
  replyPending: boolean
  sinceReplyTicks: number
}

export interface CampaignRole {
  readonly kind: 'preCandidate' | 'candidate'
  /** Responses in the current term, however late (R-E13); empty for a pre-candidate. */
  readonly votes: Map<NodeId, boolean>
  /** Each voter's latest response for the next term; null while none is requested. */
  preVotes: Map<NodeId, boolean> | null
  /** Whether it has let a rival go first, which it does once per campaign (R-E6). */
  hasYielded: boolean
  readonly force: boolean
  /**
   * Sequence number of the hard state with this node's own vote, which counts once that is
   * persisted. 0 for a pre-vote.
   */
  readonly ownVoteSeq: number
  /** Last entry that the campaign claims; under R-D6w the last valid one. */
  readonly lastIndex: number
  readonly lastTerm: number
  /** A vote was granted by R-D6w, although its voter may have acknowledged more. */
  isRecovery: boolean
}

export interface PendingRead {
  readonly id: number
  readonly index: number
  readonly seq: number
}

export interface Transfer {
  readonly target: NodeId
  /**
   * `requested` by an operator or a shutdown, `degraded` by R-D9, `congested` by R-T4, else to a
   * `better` leader.
   */
  readonly cause: 'requested' | 'degraded' | 'congested' | 'better'
  timeoutTicks: number
  ticks: number
  sent: boolean
}

export interface LeaderRole {
  readonly kind: 'leader'
  /** By uid, because an old and a new disk of one id are two followers (R-M6). */
  readonly progress: Map<Uid, Progress>
  /** Index of the no-op or first configuration of this term (R-C2). */
  ownFirstIndex: number
  /**
   * Elected under R-D6w, so the log may lack acknowledged entries. The no-op records that (R-F1).
   */
  readonly isFork: boolean
  /** End of the committed part of this term's entries, in bytes. */
  committedEndBytes: number
  ready: boolean
  readSeq: number
  readonly reads: PendingRead[]
  /** Reads that wait for the first commit of this term. */
  readonly waitingReads: number[]
  transfer: Transfer | null
  /** The last transfer target chosen because of this node's disk or indexes. */
  lastTransferTarget: NodeId | null
  /** Ticks for which a damaged, uncommitted entry has blocked everything. */
  stuckTicks: number
  /** Ticks for which entries have been waiting on the links to all followers (R-T4). */
  backlogTicks: number
  /** Ticks with uncommitted entries since the last commit (R-T4). */
  commitWaitTicks: number
  preferredCheckTicks: number
  preferredFitTicks: number
  /** No transfer by R-D9 begins before this tick, because the last one failed. */
  transferRetryTick: number
  /** An operator's change that is not committed yet. */
  change: { readonly requestId: number; readonly index: number; readonly text: string } | null
  /** Ticks since learners and join requests were last checked. */
  membershipTicks: number
}

export type Role = FollowerRole | CampaignRole | LeaderRole | { readonly kind: 'stopped' }

/** Another voter's last reply to a pre-vote (R-D6w). */
export interface VoterReport {
  ticksAgo: number
  intact: boolean
  hasLeader: boolean
  intactIndex: number
  intactTerm: number
  configurationIndex: number
  configurationTerm: number
}

/** State learned from a peer's Hellos, regardless of which node is leader. */
export interface PeerLink {
  uid: string
  incarnation: number
  linked: boolean
  empty: boolean
  /** Its last Hello, for the leader's first guess at its log. */
  hello: HelloFacts | null
  /** Term of the last padded pre-vote on this connection (R-E16); 0 if there was none. */
  paddedTerm: number
}

/** A non-member's request to be added. */
export interface JoinRequest {
  readonly uid: Uid
  /** Whether it was a voter of this group by its own configuration. */
  readonly wasVoter: boolean
  readonly raftAddress: string
  readonly brokerAddress: string
  ticksAgo: number
}

export function followerRole(leaderId: NodeId | null): FollowerRole {
  return {
    kind: 'follower',
    leaderId,
    leaderIncarnation: 0,
    leaderGone: false,
    passedIndex: 0,
    provedCommit: 0,
    leaderCommit: 0,
    isNeeded: false,
    commitWaitTicks: 0,
    preVoteTicks: new Map(),
    faultTicks: new Map(),
    leaderUnfit: false,
    lastStreamSeq: 0,
    lastReadSeq: 0,
    replyPending: false,
    sinceReplyTicks: 0
  }
}

export const REMOVED_ADVICE =
  'it serves no clients and does not replicate; stop it, or add it again with mqadmin raftAddMember'

/** Returns the voter with the highest priority above 0; ties go to the smaller id. */
function preferredOf(voters: readonly Member[]): NodeId | null {
  let best: Member | null = null
  for (const voter of voters) {
    if (voter.priority <= 0) continue
    if (
      best === null ||
      voter.priority > best.priority ||
      (voter.priority === best.priority && voter.id < best.id)
    )
      best = voter
  }
  return best?.id ?? null
}

type SaveHardState = Extract<Effect, { kind: 'saveHardState' }>

/**
 * The core's entire state, and what all rules share: emitting effects, persisting the hard state,
 * counting a majority.
 */
export class RaftState {
  readonly options: RaftCoreOptions
  readonly limits: Limits
  readonly ticks: TickTimings
  readonly tickMs: number
  readonly slowDiskMs: number
  readonly selfId: NodeId
  readonly random: Generator
  readonly log: LogState
  readonly effects: Effect[] = []
  #saveOfThisStep: SaveHardState | null = null

  /** Invariant: never decreases, and is persisted before anything that depends on it is sent. */
  term: number
  vote: NodeId | null
  founders: readonly Member[] | null
  clusterId: string
  /** Highest index up to which appends of this term's leader proved the logs equal. */
  provedIndex = 0
  /** Written by roles.ts only. */
  role: Role = followerRole(null)
  started: boolean = false

  #hardStateSeq = 0
  #hardStateSaved = 0
  /** Replies that wait for the hard state; the newest for each peer and type. */
  readonly #deferredReplies = new Map<
    string,
    { to: NodeId; message: AppendReplyMessage | VoteReplyMessage }
  >()

  /** Members that the first start was last reported to wait for. */
  waitedFor = ''
  configuration: Configuration | null = null
  /** Index of the current configuration; 0 for the bootstrap members, which have no entry. */
  configurationIndex = 0
  /** Index of the newest committed configuration that the driver knows of. */
  notifiedConfigurationIndex = 0
  voters: readonly Member[] = []
  /**
   * Determined by the members' priorities or, without any, by this node's configuration file. null
   * if no node is preferred.
   */
  preferredLeaderId: NodeId | null = null
  /** Whether a peer or a committed configuration has shown that this node is no longer a member. */
  removed: boolean = false
  /** Whether it was logged that this node waits to be added. */
  loggedWaiting: boolean = false
  /** Last rejection by a peer that was logged. */
  loggedRejection: string = ''
  readonly joinRequests = new Map<NodeId, JoinRequest>()
  /**
   * While recovering: configurations under which lost entries may have been acknowledged (R-D6).
   */
  lostConfigurations: readonly Configuration[]
  /** Voters that an operator declared permanently lost (R-D6w). */
  lostVoters: readonly NodeId[]
  readonly links = new Map<NodeId, PeerLink>()

  /** Ticks since the start. */
  nowTick = 0
  readonly electionTimeout: ElectionTimeout
  readonly backoff: LeaderBackoff
  /** Until this tick, the candidate that got this node's vote is given time to win (R-E13). */
  voteLeaseTick = 0
  /** The last pre-vote that this node granted (R-E6). */
  lastPreVote: { readonly candidateId: NodeId; readonly tick: number } | null = null
  /** When it last rejected a pre-vote because of that one, and for which term. */
  rivalRejection: { readonly term: number; readonly tick: number } | null = null
  /** Until this tick, a leader whose terms keep failing lets the others campaign (R-T3). */
  campaignBackoffTick = 0
  /** Ticks since the last message from a leader, regardless of role changes. */
  sinceLeaderTicks: number
  electionTicks = 0
  /** Value of `electionTicks` at which the next campaign starts. */
  timeoutTicks = 0

  /** Invariant: never decreases, and never exceeds `log.validIndex` (R-C4). */
  commitIndex: number
  readonly knownCommit: number
  appliedIndex: number
  applyLagBytes = 0
  /**
   * The derived state ends before the log starts: nothing can be applied until a snapshot replaces
   * it (R-S).
   */
  readonly lacksState: boolean

  recovering: boolean
  /** Value of `intact` last reported to the driver. */
  notifiedIntact: boolean
  readonly voterReports = new Map<Uid, VoterReport>()
  /**
   * Ticks for which all voters have responded and none has an active leader, while this node is not
   * intact.
   */
  leaderlessTicks = 0
  repairTicks = 0
  /** Peers that do not have the entry of `repairIndex`. Cleared when that changes. */
  readonly repairNone = new Set<NodeId>()
  repairIndex = 0
  /** Applied entries are requested in turns, from this index on: some may never be repaired. */
  repairCursor = 0
  /** Whether a peer has supplied an entry since the last round. */
  isRepairing: boolean = false

  /** Latency of the disk, by the last `storageLatency`. */
  syncMs = 0
  /**
   * When `syncMs` last changed. An idle disk keeps its last value, although it may have recovered.
   */
  syncChangedTick = 0
  diskLevel: DiskLevel = 'ok'
  freePermille = 1000
  trimTo = 0
  rank: Rank = Rank.unknown
  #requestSeq = 0

  constructor(options: RaftCoreOptions) {
    this.options = options
    this.limits = { ...DEFAULT_LIMITS, ...options.limits }
    const timings = { ...DEFAULT_TIMINGS, ...options.timings }
    this.ticks = toTicks(timings)
    this.tickMs = timings.tickMs
    this.slowDiskMs = timings.slowDiskMs
    this.electionTimeout = new ElectionTimeout(this.ticks.election, this.ticks.calm)
    this.backoff = new LeaderBackoff(this.ticks.leaderBackoff)
    this.selfId = options.selfId
    this.random = new Generator(options.seed)
    this.log = new LogState(options.log, options.segmentBytes, this.limits)
    this.term = options.hardState.term
    this.vote = options.hardState.vote
    this.founders = options.hardState.founders
    this.clusterId = options.hardState.clusterId
    if (this.log.lastTerm > this.term) {
      // Entries of a term reached the disk before its hard state, so no vote of that term can have
      // been sent.
      this.term = this.log.lastTerm
      this.vote = null
    }
    this.sinceLeaderTicks = this.ticks.election
    this.log.faults.appliedIndex = options.skippableIndex ?? options.appliedIndex
    this.knownCommit = Math.max(options.knownCommit, options.appliedIndex)
    this.commitIndex = Math.min(this.knownCommit, this.log.validIndex)
    this.appliedIndex = Math.min(options.appliedIndex, this.commitIndex)
    this.lacksState = options.appliedIndex < this.log.firstIndex - 1
    this.recovering = options.recovering || this.knownCommit > this.log.lastIndex
    this.notifiedIntact = this.intact && this.log.faults.size === 0
    this.lostConfigurations = this.recovering ? options.log.lostConfigurations : []
    this.lostVoters = options.forceRecoverWithout ?? []
    // Older versions saved the id of the log's first configuration.
    this.clusterId = this.ownClusterId ?? this.clusterId
    this.configurationChanged()
    this.effects.length = 0
    this.notifiedConfigurationIndex = this.committedConfiguration?.index ?? 0
    this.log.dropConfigurationsBefore(this.notifiedConfigurationIndex)
  }

  emit(effect: Effect): void {
    this.effects.push(effect)
  }

  report(level: 'info' | 'warn' | 'error', text: string): void {
    this.effects.push({ kind: 'report', level, text })
  }

  send(to: NodeId, message: Message, mayWait: boolean = false): void {
    this.effects.push({ kind: 'send', to, message, mayWait })
  }

  /** Sends a reply once the newest hard state is saved, because replies promise what is in it. */
  reply(to: NodeId, message: AppendReplyMessage | VoteReplyMessage): void {
    if (this.isSaving) this.#deferredReplies.set(`${message.type} ${to}`, { to, message })
    else this.send(to, message)
  }

  /** Requests a save of the current hard state, at most one per step. Returns its number. */
  saveHardState(): number {
    const { term, vote, founders, clusterId } = this
    const last = this.#saveOfThisStep
    const seq = last?.seq ?? ++this.#hardStateSeq
    this.#saveOfThisStep = { kind: 'saveHardState', seq, term, vote, founders, clusterId }
    if (last === null) this.emit(this.#saveOfThisStep)
    else this.effects[this.effects.indexOf(last)] = this.#saveOfThisStep
    return seq
  }

  /** Clears the list of effects for the next event. */
  beginStep(): void {
    this.effects.length = 0
    this.#saveOfThisStep = null
  }

  /** Sends the replies that waited for this save. Those of an older term are dropped. */
  hardStateSaved(seq: number): void {
    this.#hardStateSaved = Math.max(this.#hardStateSaved, seq)
    if (this.isSaving) return
    for (const { to, message } of this.#deferredReplies.values()) {
      if (message.term === this.term) this.send(to, message)
    }
    this.#deferredReplies.clear()
  }

  /** Whether the newest hard state is not durable yet. */
  get isSaving(): boolean {
    return this.#hardStateSaved < this.#hardStateSeq
  }

  get savedSeq(): number {
    return this.#hardStateSaved
  }

  nextRequestId(): number {
    return ++this.#requestSeq
  }

  /**
   * Highest index known to be committed, damaged or not. R-D6w never discards anything below it.
   */
  get committedFloor(): number {
    return Math.max(this.commitIndex, Math.min(this.knownCommit, this.log.lastIndex))
  }

  get damaged(): boolean {
    return this.log.faults.firstBlocking !== null
  }

  get intact(): boolean {
    return !this.recovering && !this.damaged
  }

  /** Must be called after the log's configurations or the bootstrap members changed (R-M3). */
  configurationChanged(): void {
    const last = this.log.configurations[this.log.configurations.length - 1]
    this.configurationIndex = last?.index ?? 0
    if (last !== undefined) this.configuration = last.configuration
    else if (this.founders !== null)
      this.configuration = { version: 1, clusterId: this.clusterId, members: this.founders }
    else this.configuration = null
    this.voters = this.configuration?.members.filter(member => member.role === 'voter') ?? []
    this.preferredLeaderId = preferredOf(this.voters) ?? this.options.preferredLeaderId
    this.emit({ kind: 'configurationChanged' })
  }

  /** null if no configuration is known to be committed. */
  get committedConfiguration(): ConfigurationAt | null {
    return this.log.configurationAt(this.commitIndex)
  }

  isListedIn(configuration: Configuration | null): boolean {
    const { selfUid } = this.options
    return configuration?.members.some(m => m.id === this.selfId && m.uid === selfUid) === true
  }

  /** Returns null unless the committed configuration lists this node. */
  get ownClusterId(): string | null {
    const configuration = this.committedConfiguration?.configuration ?? null
    return this.isListedIn(configuration) ? configuration!.clusterId : null
  }

  /** Whether it has persisted the bootstrap members but has no entry yet. */
  get onlyBootstrapped(): boolean {
    return this.log.configurations.length === 0 && this.clusterId === ''
  }

  /**
   * Whether the peer's group began with a different first entry than this node's. If a disk was
   * lost during the first start, the others bootstrapped again without it. Their group is the one
   * that exists, and its members are admitted (R-D7).
   */
  hasOtherBootstrap(clusterId: string): boolean {
    return this.clusterId === '' && clusterId !== '' && clusterId !== this.configuration?.clusterId
  }

  /**
   * Members of all configurations that are or may still come into effect. Messages from a leader
   * that is removed only by an entry about to be truncated must still be accepted, and a member
   * stays one until its removal is committed.
   */
  get possibleMembers(): readonly Member[] {
    const known = this.log.configurations.map(({ configuration }) => configuration)
    const all = [...this.lostConfigurations, ...known].flatMap(({ members }) => members)
    return this.committedConfiguration === null ? [...all, ...(this.founders ?? [])] : all
  }

  mayBeMember(id: NodeId, uid: Uid): boolean {
    const lists = (members: readonly Member[] | null | undefined): boolean =>
      members?.some(member => member.id === id && member.uid === uid) === true
    for (const { configuration } of this.log.configurations) {
      if (lists(configuration.members)) return true
    }
    if (this.lostConfigurations.some(({ members }) => lists(members))) return true
    return this.committedConfiguration === null && lists(this.founders)
  }

  get memberRole(): MemberRole | 'none' {
    const { selfUid } = this.options
    const self = this.configuration?.members.find(m => m.id === this.selfId && m.uid === selfUid)
    return self?.role ?? 'none'
  }

  get membership(): Membership {
    if (this.removed) return 'removed'
    return this.memberRole === 'none' ? 'waiting' : this.memberRole
  }

  get majority(): number {
    return (this.voters.length >> 1) + 1
  }

  get isVoter(): boolean {
    return this.isVoterWith(this.selfId, this.options.selfUid)
  }

  /** Whether (id, uid) is a voter in this node's configuration. No other node counts (R-E4). */
  isVoterWith(id: NodeId, uid: string): boolean {
    for (const voter of this.voters) if (voter.id === id && voter.uid === uid) return true
    return false
  }

  isLinked(id: NodeId): boolean {
    return this.links.get(id)?.linked === true
  }

  get leaderId(): NodeId | null {
    if (this.role.kind === 'leader') return this.selfId
    return this.role.kind === 'follower' ? this.role.leaderId : null
  }

  /**
   * The active leader: this node, or one that has neither timed out nor is known to be dead (R-E4).
   */
  get activeLeaderId(): NodeId | null {
    if (this.role.kind === 'leader') return this.selfId
    if (this.role.kind !== 'follower' || this.role.leaderGone) return null
    return this.sinceLeaderTicks < this.ticks.leaderLease ? this.role.leaderId : null
  }

  /**
   * Extra wait by preference, apply lag and disk latency. It staggers campaigns and never prevents
   * one.
   */
  get campaignDelayTicks(): number {
    const { preferredLeaderId } = this
    const rank =
      preferredLeaderId !== null && preferredLeaderId !== this.selfId ? this.ticks.priorityDelay : 0
    const share = Math.min(1, this.applyLagBytes / this.limits.applyLagLimitBytes)
    const syncMs = this.nowTick - this.syncChangedTick < this.ticks.calm ? this.syncMs : 0
    const disk = Math.min(Math.floor(syncMs / this.tickMs), this.ticks.election)
    return rank + Math.ceil(share * this.ticks.applyLagDelay) + disk
  }

  /** Restarts the wait for the next campaign. */
  waitTicks(timeout: number): void {
    this.electionTicks = 0
    this.timeoutTicks = timeout
  }

  waitFullTimeout(): void {
    this.waitTicks(
      this.ticks.election + this.random.between(0, this.ticks.jitter) + this.campaignDelayTicks
    )
  }

  waitForRetry(): void {
    this.waitTicks(this.random.between(this.ticks.voteRetryMin, this.ticks.voteRetryMax))
  }

  /** Waits for the responses to vote requests, and then for a random time (R-E6). */
  waitForRound(): void {
    this.waitForRetry()
    this.timeoutTicks += this.ticks.voteRound
  }

  emitRoleChanged(): void {
    this.emit({
      kind: 'roleChanged',
      role: this.role.kind,
      term: this.term,
      leaderId: this.leaderId,
      ready: this.role.kind === 'leader' && this.role.ready
    })
  }
}
