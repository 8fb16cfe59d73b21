import {
  intactTermAt,
  isAtLeastAsUpToDate,
  knowsVoters,
  lastIntactEntry,
  mostUpToDateLog,
  recordVoterReport,
  recoveryCampaign,
  votersToPoll
} from './powerLossRecovery.ts'
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from './roles.ts'
import type { CampaignRole, RaftState } from './state.ts'
import { STALLED_TIMEOUTS } from './transfer.ts'
import {
  type NodeId,
  type TimeoutNowMessage,
  type VoteMessage,
  VoteReason,
  type VoteReplyMessage
} from './types.ts'

/** Campaigns, and the votes for other nodes' campaigns. */

/** R-E8, without the exception of R-D6w. */
function mayLead(s: RaftState): boolean {
  return s.isVoter && !s.removed && !s.lacksState && s.diskLevel !== 'full'
}

function campaignOf({ role }: RaftState): CampaignRole | null {
  return role.kind === 'preCandidate' || role.kind === 'candidate' ? role : null
}

/** R-T3: election timeouts that a former leader leaves a rival that may be unable to win. */
const RIVAL_TIMEOUTS = 8

/** Advances the election timer of a node that does not lead. */
export function electionTick(s: RaftState, count: number): void {
  s.sinceLeaderTicks += count
  s.electionTicks += count
  const { role } = s
  // R-E14: only the wait for a known leader grows. A pre-vote without one disturbs nothing.
  const awaitsLeader =
    role.kind === 'follower' && role.leaderId !== null && !role.leaderGone && !role.isNeeded
  const extension = awaitsLeader ? s.electionTimeout.ticks - s.ticks.election : 0
  if (s.electionTicks < s.timeoutTicks + extension || s.nowTick < s.campaignBackoffTick) return
  // R-E13: a disk that has not saved the last term would not save the next one sooner.
  if (!s.isSaving) campaign(s)
  else if (s.leaderId !== null) becomeFollower(s, s.term, null)
}

/**
 * R-E18: campaigns against an active leader that commits nothing, if voters that it does not reach
 * would elect this node. Among three voters, this node and its leader can commit by themselves.
 */
export function replaceStalledLeader(s: RaftState, count: number): void {
  const { role, log } = s
  if (s.majority <= 2 || role.kind !== 'follower' || s.commitIndex >= log.lastIndex) return
  role.commitWaitTicks += count
  if (role.commitWaitTicks < STALLED_TIMEOUTS * s.electionTimeout.ticks) return
  if (s.activeLeaderId === null || !mayLead(s) || !s.intact) return
  const leaderless = s.voters.filter(({ id }) => isRecent(s, role.preVoteTicks.get(id)))
  if (leaderless.length + 1 >= s.majority) startVote(s, log.lastIndex, log.lastTerm, false)
}

/** Starts a campaign after the election timeout, or the next round of the current one. */
export function campaign(s: RaftState): void {
  if (!mayLead(s)) {
    // The old leader has timed out, so clients are no longer redirected to it.
    if (s.leaderId !== null || campaignOf(s) !== null) becomeFollower(s, s.term, null)
    // R-D6w: the group may need this node's vote (R-E7), and to grant it, the node must know the
    // others' state.
    if (!s.intact && knowsVoters(s) && !s.removed) pollVoters(s)
    else s.waitFullTimeout()
    return
  }
  if (s.intact) {
    requestPreVotes(s, s.log.lastIndex, s.log.lastTerm)
    return
  }
  const last = recoveryCampaign(s)
  if (last === null) {
    // Replies to the poll are no pre-votes. Votes that were already requested still count.
    // A known leader would extend each round (R-E14), and the replies would expire before the next.
    if (s.role.kind === 'preCandidate' || s.leaderId !== null) becomeFollower(s, s.term, null)
    else if (s.role.kind === 'candidate') s.role.preVotes = null
    pollVoters(s)
    return
  }
  if (campaignOf(s) === null)
    s.report(
      'error',
      `LMQ1022: no majority is intact after a power loss or damage; this log (last ${last.index} of term ${last.term}) is the most up-to-date: campaigning, acknowledged messages may be missing`
    )
  requestPreVotes(s, last.index, last.term)
}

/**
 * Requests pre-votes for the next term. A candidate remains one meanwhile, and responses to earlier
 * rounds still count (R-E13).
 */
function requestPreVotes(s: RaftState, lastIndex: number, lastTerm: number): void {
  const before = campaignOf(s)
  if (before !== null && (before.lastIndex !== lastIndex || before.lastTerm !== lastTerm))
    becomeFollower(s, s.term, null)
  if (s.role.kind === 'follower') becomePreCandidate(s, lastIndex, lastTerm)
  const role = s.role as CampaignRole
  role.preVotes ??= new Map([[s.selfId, true]])
  requestVotes(s, role, true)
  tally(s)
}

/** Polls the voters to learn which are intact and which have an active leader (R-D6w). */
function pollVoters(s: RaftState): void {
  const last = lastIntactEntry(s)
  for (const { id, uid } of votersToPoll(s)) {
    if (s.isLinked(id) && s.links.get(id)?.uid === uid)
      s.send(id, {
        ...voteMessage(s, s.term + 1, last.index, last.term, true, false),
        padded: false
      })
  }
  s.waitForRound()
}

function startVote(s: RaftState, lastIndex: number, lastTerm: number, force: boolean): void {
  becomeCandidate(s, lastIndex, lastTerm, force)
  requestVotes(s, s.role as CampaignRole, false)
}

function voteMessage(
  s: RaftState,
  term: number,
  lastIndex: number,
  lastTerm: number,
  pre: boolean,
  force: boolean
): Omit<VoteMessage, 'padded'> {
  const { selfId: candidateId } = s
  const { selfUid: candidateUid } = s.options
  return { type: 'vote', term, candidateId, candidateUid, lastIndex, lastTerm, pre, force }
}

function requestVotes(s: RaftState, role: CampaignRole, pre: boolean): void {
  for (const voter of s.voters) if (voter.id !== s.selfId) requestVote(s, role, voter.id, pre)
  s.waitForRound()
}

function requestVote(s: RaftState, role: CampaignRole, to: NodeId, pre: boolean): void {
  if (!s.isLinked(to)) return
  const term = pre ? s.term + 1 : s.term
  const message = voteMessage(s, term, role.lastIndex, role.lastTerm, pre, role.force && !pre)
  // R-E16: a node that failed as leader must show that its links carry large packets. Later rounds
  // wait behind this one, and padding them too could fill a thin link.
  const link = s.links.get(to)!
  const padded = pre && link.paddedTerm < term && s.backoff.hasLostTerm(s.selfId, s.nowTick)
  if (padded) link.paddedTerm = term
  s.send(to, { ...message, padded })
}

/** Requests the vote of a voter that became reachable during a campaign. */
export function requestVoteOnLinkUp(s: RaftState, peer: NodeId): void {
  const role = campaignOf(s)
  if (role === null || role.votes.has(peer) || !s.voters.some(voter => voter.id === peer)) return
  requestVote(s, role, peer, role.kind === 'preCandidate')
}

/** Forgets the pre-vote of an unreachable voter, which could no longer withdraw it. */
export function linkDownInCampaign(s: RaftState, peer: NodeId): void {
  campaignOf(s)?.preVotes?.delete(peer)
}

/**
 * Continues an election that waited for the hard state. Only a persisted vote may elect a leader,
 * and the waits for the outcome begin now, so that none of them includes the disk (R-E13).
 */
export function voteSaved(s: RaftState): void {
  const role = s.role
  if (role.kind === 'follower' && role.leaderId === null && s.vote !== null && !s.isSaving) {
    s.electionTicks = 0
    s.voteLeaseTick = s.nowTick + s.ticks.leaderLease
  }
  if (role.kind !== 'candidate' || s.savedSeq < role.ownVoteSeq || role.votes.has(s.selfId)) return
  role.votes.set(s.selfId, true)
  s.electionTicks = 0
  tally(s)
}

function tally(s: RaftState): void {
  const role = campaignOf(s)
  if (role === null) return
  if (role.votes.get(s.selfId) === true && isMajority(s, role.votes)) becomeLeader(s)
  else if (role.preVotes !== null && isMajority(s, role.preVotes))
    startVote(s, role.lastIndex, role.lastTerm, false)
}

function isMajority(s: RaftState, votes: ReadonlyMap<NodeId, boolean>): boolean {
  return s.voters.filter(({ id }) => votes.get(id) === true).length >= s.majority
}

export function receiveVote(s: RaftState, from: NodeId, m: VoteMessage): void {
  if (m.candidateId !== from) return
  if (m.force && m.term > s.term) s.backoff.transferred(from, false)
  const reason = evaluateVote(s, m)
  if (reason !== VoteReason.none) {
    if (reason === VoteReason.hasLeader && m.pre && s.role.kind === 'follower' && !isAhead(s, m))
      s.role.preVoteTicks.set(from, s.nowTick)
    // R-E14: the candidate cannot win without this node, which must not wait longer than it did.
    if (reason === VoteReason.notUpToDate && s.role.kind === 'follower') {
      s.role.isNeeded = true
      const latestTick = s.nowTick + RIVAL_TIMEOUTS * s.ticks.election
      s.campaignBackoffTick = Math.min(s.campaignBackoffTick, latestTick)
    }
    replyToVote(s, from, m, reason)
    return
  }
  if (m.pre) {
    s.lastPreVote = { candidateId: from, tick: s.nowTick }
    yieldToRival(s, m)
  } else {
    if (s.vote !== m.candidateId) {
      s.vote = m.candidateId
      s.saveHardState()
    }
    if (s.role.kind === 'preCandidate') becomeFollower(s, s.term, null)
    s.waitFullTimeout()
  }
  replyToVote(s, from, m, reason)
}

/**
 * R-E6: skips a round if pre-votes cross, because on a slow link both nodes would win theirs and
 * split the vote. The longer log goes first, then the preferred leader, then the smaller id. Once
 * is enough, and a rival that can never win must not block this node.
 */
function yieldToRival(s: RaftState, m: VoteMessage): void {
  const role = campaignOf(s)
  if (role === null || role.preVotes === null || role.hasYielded) return
  const isLonger = m.lastIndex !== role.lastIndex || m.lastTerm !== role.lastTerm
  const isFirst = s.selfId !== s.preferredLeaderId && m.candidateId < s.selfId
  if (!isLonger && !isFirst && m.candidateId !== s.preferredLeaderId) return
  role.hasYielded = true
  role.preVotes = null
  s.waitFullTimeout()
}

/**
 * R-E13: whether this node's vote may still decide the current term, so that a pre-vote must not
 * end it: the vote is being saved, or is on its way to another candidate.
 */
function isVoteInFlight(s: RaftState, m: VoteMessage): boolean {
  if (s.isSaving) return true
  const hasVotedForAnother = s.vote !== null && s.vote !== s.selfId && s.vote !== m.candidateId
  return hasVotedForAnother && s.nowTick < s.voteLeaseTick
}

function evaluateVote(s: RaftState, m: VoteMessage): VoteReason {
  // R-D7: a candidate with an entry belongs to the group that exists, and its log names the voters.
  if (s.configuration === null && m.lastIndex === 0) return VoteReason.notBootstrapped
  if (!mayBeVoter(s, m)) return VoteReason.unknownCandidate
  if (m.pre ? m.term <= s.term : m.term < s.term) return VoteReason.olderTerm
  // R-E3, R-E4: an active leader is not replaced unless it transfers leadership itself.
  if (!m.force && s.activeLeaderId !== null && !hasBetterCopy(s, m)) return VoteReason.hasLeader
  if (m.pre && isVoteInFlight(s, m)) return VoteReason.votedForAnother
  if (!m.pre && m.term > s.term) becomeFollower(s, m.term, null)
  if (!m.pre && s.vote !== null && s.vote !== m.candidateId) return VoteReason.votedForAnother
  const reason = evaluateLog(s, m)
  const isRejected = reason === VoteReason.none && m.pre && rejectsRival(s, m)
  return isRejected ? VoteReason.votedForAnother : reason
}

/**
 * R-E6: pre-votes that waited for a stalled voter arrive together, and would split the vote. They
 * are rejected in one tick per term, because the first candidate may be unable to win.
 */
function rejectsRival(s: RaftState, { candidateId, term }: VoteMessage): boolean {
  if (s.lastPreVote?.tick !== s.nowTick || s.lastPreVote.candidateId === candidateId) return false
  if (s.rivalRejection?.term !== term) s.rivalRejection = { term, tick: s.nowTick }
  return s.rivalRejection.tick === s.nowTick
}

/** R-E19: whether the leader cannot read an entry that this node needs, unlike the candidate. */
function hasBetterCopy(s: RaftState, { candidateId }: VoteMessage): boolean {
  const { role } = s
  if (role.kind !== 'follower' || role.leaderId === null) return false
  const hasFault = (id: NodeId): boolean => isRecent(s, role.faultTicks.get(id))
  return hasFault(role.leaderId) && !hasFault(candidateId)
}

/** Whether a request came so recently that its sender is still repeating it. */
function isRecent(s: RaftState, tick: number | undefined): boolean {
  return tick !== undefined && s.nowTick - tick < s.electionTimeout.ticks
}

/**
 * Whether the candidate may be a voter by a configuration that is missing here. Then its vote may
 * be needed, and it is enough that its log is ahead. With an equal log this node would know that
 * configuration too.
 */
function mayBeVoter(s: RaftState, m: VoteMessage): boolean {
  return s.isVoterWith(m.candidateId, m.candidateUid) || isAhead(s, m)
}

/** Whether the candidate's log is more up to date than this node's. */
function isAhead(s: RaftState, m: VoteMessage): boolean {
  const own = { index: s.log.lastIndex, term: s.log.lastTerm }
  return !isAtLeastAsUpToDate(own, { index: m.lastIndex, term: m.lastTerm })
}

/** R-E2, with the exceptions for nodes that may have lost acknowledged entries (R-D6, R-D6w). */
function evaluateLog(s: RaftState, m: VoteMessage): VoteReason {
  const candidate = { index: m.lastIndex, term: m.lastTerm }
  if (
    !s.recovering &&
    isAtLeastAsUpToDate(candidate, { index: s.log.lastIndex, term: s.log.lastTerm })
  )
    return VoteReason.none
  const greatest = mostUpToDateLog(s)
  if (
    greatest !== null &&
    isAtLeastAsUpToDate(candidate, greatest) &&
    m.lastIndex >= s.committedFloor
  ) {
    if (!m.pre)
      s.report(
        'error',
        `LMQ1023: no majority is intact after a power loss or damage; voting for ${m.candidateId}, whose log (last ${m.lastIndex} of term ${m.lastTerm}) is the most up-to-date: acknowledged messages may be missing`
      )
    return VoteReason.none
  }
  return s.recovering ? VoteReason.recovering : VoteReason.notUpToDate
}

function replyToVote(s: RaftState, to: NodeId, m: VoteMessage, reason: VoteReason): void {
  const granted = reason === VoteReason.none
  const intact = lastIntactEntry(s)
  const own = { index: s.log.lastIndex, term: s.log.lastTerm }
  const losesEntries = !isAtLeastAsUpToDate({ index: m.lastIndex, term: m.lastTerm }, own)
  const reply: VoteReplyMessage = {
    type: 'voteReply',
    term: granted && m.pre ? m.term : s.term,
    voterId: s.selfId,
    granted,
    pre: m.pre,
    reason,
    leaderId: s.activeLeaderId ?? '',
    voterUid: s.options.selfUid,
    // A node that was never bootstrapped has nothing and may not vote. If it counted as intact,
    // others would wait for it forever (R-D6w).
    recovering: s.recovering || (granted && !m.pre ? losesEntries : s.configuration === null),
    damaged: s.damaged,
    intactIndex: intact.index,
    intactTerm: intact.term,
    configurationIndex: s.configurationIndex,
    configurationTerm: intactTermAt(s, s.configurationIndex)
  }
  // A pre-vote promises nothing, so it need not wait for the hard state.
  if (m.pre) s.send(to, reply)
  else s.reply(to, reply)
}

export function receiveVoteReply(s: RaftState, from: NodeId, m: VoteReplyMessage): void {
  if (m.voterId !== from) return
  // Only the uid on the current connection counts: a vote from an earlier disk does not bind its
  // successor (R-D7).
  if (!s.isLinked(from) || s.links.get(from)?.uid !== m.voterUid) return
  if (m.pre && !s.intact) recordVoterReport(s, m)
  if (!s.isVoterWith(m.voterId, m.voterUid)) return
  if (!m.granted && m.term > s.term) {
    becomeFollower(s, m.term, null)
    return
  }
  const role = campaignOf(s)
  if (role === null) return
  if (m.pre) {
    if (!m.granted || m.term === s.term + 1) role.preVotes?.set(from, m.granted)
  } else if (role.kind === 'candidate' && m.term === s.term) {
    role.votes.set(from, m.granted)
    if (m.granted && m.recovering) role.isRecovery = true
  }
  tally(s)
}

/**
 * Campaigns immediately, without pre-votes and even though voters have an active leader, because
 * that leader is transferring leadership.
 */
export function receiveTimeoutNow(s: RaftState, from: NodeId, m: TimeoutNowMessage): void {
  if (m.term !== s.term || s.role.kind !== 'follower' || s.role.leaderId !== from) return
  // On a healthy disk, the new vote is saved right after the running save.
  if (!mayLead(s) || !s.intact || (s.isSaving && s.syncMs >= s.slowDiskMs)) {
    s.report(
      'warn',
      `LMQ1024: ${from} is transferring leadership here, but this node may not campaign now`
    )
    return
  }
  if (m.congested) s.backoff.failed(from, s.nowTick)
  s.backoff.transferred(s.selfId, m.degraded)
  startVote(s, s.log.lastIndex, s.log.lastTerm, true)
}
