import { failPendingChange, newProgress } from './members.ts'
import { panic } from './panic.ts'
import type { Progress } from './progress.ts'
import { appendFirstOfTerm } from './proposals.ts'
import { failReads } from './reads.ts'
import { followerRole, type LeaderRole, type RaftState } from './state.ts'
import type { NodeId, Uid } from './types.ts'

/** The only functions that write `role`, `term` and `vote`. */

/** Failed terms add this many current election timeouts to a former leader's wait, at most. */
const DELAYS_MAX = 2
/** Terms without a commit double a former leader's wait this many times at most. */
const DOUBLINGS_MAX = 4

function leaveRole(s: RaftState, nextTerm: number): void {
  const role = s.role
  if (role.kind !== 'leader') return
  failReads(s, role)
  failPendingChange(s, role)
  delayCampaign(s, role)
  if (role.transfer === null) return
  const ok = role.transfer.sent && nextTerm > s.term
  const { target, cause } = role.transfer
  // A follower's link is not tested, so a congested term counts twice and begins a backoff (R-T4).
  if (ok && cause === 'congested') s.backoff.failed(s.selfId, s.nowTick)
  if (ok) s.backoff.transferred(target, cause === 'degraded' || cause === 'congested')
  const reason = ok ? 'leadership was transferred' : 'leadership ended before the transfer'
  s.emit({ kind: 'transferEnded', target, ok, reason })
}

/**
 * R-T3: lets the others campaign first if this node has failed as leader before. Its uncommitted
 * entries make its log the longest, so it would otherwise win against any slower candidate.
 */
function delayCampaign(s: RaftState, role: LeaderRole): void {
  const failures = s.backoff.failuresOf(s.selfId, s.nowTick)
  if (failures === 0) return
  const { election } = s.ticks
  const doublings = role.ready ? 0 : Math.min(failures + 1, DOUBLINGS_MAX)
  const delayTicks = s.electionTimeout.ticks * Math.min(failures, DELAYS_MAX)
  s.campaignBackoffTick = s.nowTick + Math.max(election + delayTicks, election * 2 ** doublings)
}

/**
 * Becomes a follower in `term` (>= the current one, R-E5), of `leaderId` if known. A follower's
 * election timer keeps running.
 */
export function becomeFollower(s: RaftState, term: number, leaderId: NodeId | null): void {
  if (term < s.term) panic(`term would fall from ${s.term} to ${term}`)
  if (s.role.kind === 'stopped') panic('already stopped')
  leaveRole(s, term)
  const previous = s.role.kind
  if (term > s.term) {
    s.term = term
    s.provedIndex = 0
    s.vote = null
    s.saveHardState()
    s.electionTimeout.interruptGap()
  }
  s.role = followerRole(leaderId)
  if (leaderId !== null) s.backoff.elected(leaderId, term, s.nowTick)
  s.role.leaderIncarnation = leaderId === null ? 0 : (s.links.get(leaderId)?.incarnation ?? 0)
  if (previous === 'leader') {
    // A leader receives no heartbeats, so its successor gets a full timeout.
    s.sinceLeaderTicks = s.ticks.election
    s.waitFullTimeout()
  } else if (previous !== 'follower') {
    s.waitForRetry()
  }
  s.emitRoleChanged()
}

/** Requests pre-votes, which changes nothing that others can see (R-E3). */
export function becomePreCandidate(s: RaftState, lastIndex: number, lastTerm: number): void {
  if (s.role.kind !== 'follower') panic(`a ${s.role.kind} does not ask for pre-votes`)
  s.role = {
    kind: 'preCandidate',
    votes: new Map(),
    preVotes: null,
    hasYielded: false,
    force: false,
    ownVoteSeq: 0,
    lastIndex,
    lastTerm,
    isRecovery: false
  }
  s.emitRoleChanged()
}

/**
 * Campaigns. The node's own vote counts once it is persisted; the others are requested in parallel.
 */
export function becomeCandidate(
  s: RaftState,
  lastIndex: number,
  lastTerm: number,
  force: boolean
): void {
  if (s.role.kind === 'leader' || s.role.kind === 'stopped')
    panic(`a ${s.role.kind} does not campaign`)
  s.term++
  s.provedIndex = 0
  s.vote = s.selfId
  s.electionTimeout.interruptGap()
  const ownVoteSeq = s.saveHardState()
  s.role = {
    kind: 'candidate',
    votes: new Map(),
    preVotes: null,
    hasYielded: false,
    force,
    ownVoteSeq,
    lastIndex,
    lastTerm,
    isRecovery: false
  }
  s.emitRoleChanged()
}

export function becomeLeader(s: RaftState): void {
  if (s.role.kind !== 'candidate') panic(`a ${s.role.kind} does not become leader`)
  const isFork = !s.intact || s.role.isRecovery
  if (s.damaged) truncateAtFirstFault(s)
  const progress = new Map<Uid, Progress>()
  for (const member of s.configuration?.members ?? []) {
    if (member.id === s.selfId) continue
    progress.set(member.uid, newProgress(s, member))
  }
  const role: LeaderRole = {
    kind: 'leader',
    progress,
    ownFirstIndex: 0,
    isFork,
    committedEndBytes: s.log.index.endPosition,
    ready: false,
    readSeq: 0,
    reads: [],
    waitingReads: [],
    transfer: null,
    lastTransferTarget: null,
    stuckTicks: 0,
    preferredCheckTicks: 0,
    preferredFitTicks: 0,
    transferRetryTick: 0,
    backlogTicks: 0,
    commitWaitTicks: 0,
    change: null,
    membershipTicks: 0
  }
  s.role = role
  s.lostVoters = []
  s.backoff.elected(s.selfId, s.term, s.nowTick)
  s.emitRoleChanged()
  appendFirstOfTerm(s, role)
  // Non-members may have been admitted while this node could have been behind.
  s.emit({ kind: 'configurationChanged' })
}

/**
 * Truncates the log at the first fault. Only the winner of an election under R-D6w is still damaged
 * here, and no voter has that entry intact.
 */
function truncateAtFirstFault(s: RaftState): void {
  const fault = s.log.faults.firstBlocking
  if (fault === null) return
  if (fault.index <= s.committedFloor)
    panic(`would truncate at ${fault.index}, committed is ${s.committedFloor}`)
  s.report(
    'error',
    `LMQ1017: entries ${fault.index} to ${s.log.lastIndex} are damaged here and intact on no node, so they are truncated: acknowledged messages may be missing`
  )
  s.emit(s.log.truncateFrom(fault.index, false))
  s.configurationChanged()
}

/** Stops this node, because the process is shutting down or its state can no longer be trusted. */
export function becomeStopped(s: RaftState): void {
  if (s.role.kind === 'stopped') return
  leaveRole(s, s.term)
  s.role = { kind: 'stopped' }
  s.emitRoleChanged()
}

export function fatal(s: RaftState, reason: string, storage: boolean): void {
  becomeStopped(s)
  s.emit({ kind: 'fatal', reason, storage })
}
