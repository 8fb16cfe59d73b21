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
  return s.isVoter && !s.removed && !s.lacksState && !s.storageSlow && s.diskLevel !== 'full'
}

/** Starts a campaign after the election timeout. */
export function campaign(s: RaftState): void {
  if (!mayLead(s)) {
    // The old leader has timed out, so clients are no longer redirected to it.
    if (s.leaderId !== null) becomeFollower(s, s.term, null)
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
    pollVoters(s)
    return
  }
  s.report(
    'error',
    `LMQ1022: no majority is intact after a power loss or damage; this log (last ${last.index} of term ${last.term}) is the most up-to-date: campaigning, acknowledged messages may be missing`
  )
  requestPreVotes(s, last.index, last.term)
}

function requestPreVotes(s: RaftState, lastIndex: number, lastTerm: number): void {
  becomePreCandidate(s, lastIndex, lastTerm)
  requestVotes(s)
  tally(s)
}

/** Polls the voters to learn which are intact and which have an active leader (R-D6w). */
function pollVoters(s: RaftState): void {
  const last = lastIntactEntry(s)
  for (const { id, uid } of votersToPoll(s)) {
    if (s.isLinked(id) && s.links.get(id)?.uid === uid)
      s.send(id, voteMessage(s, s.term + 1, last.index, last.term, true, false))
  }
  s.waitTicks(s.ticks.voteRound + s.random.between(s.ticks.voteRetryMin, s.ticks.voteRetryMax))
}

function startVote(s: RaftState, lastIndex: number, lastTerm: number, force: boolean): void {
  becomeCandidate(s, lastIndex, lastTerm, force)
  requestVotes(s)
}

function voteMessage(
  s: RaftState,
  term: number,
  lastIndex: number,
  lastTerm: number,
  pre: boolean,
  force: boolean
): VoteMessage {
  const { selfId: candidateId } = s
  const { selfUid: candidateUid } = s.options
  return { type: 'vote', term, candidateId, candidateUid, lastIndex, lastTerm, pre, force }
}

function requestVotes(s: RaftState): void {
  if (s.role.kind !== 'preCandidate' && s.role.kind !== 'candidate') return
  for (const voter of s.voters) if (voter.id !== s.selfId) requestVote(s, s.role, voter.id)
}

function requestVote(s: RaftState, role: CampaignRole, to: NodeId): void {
  if (!s.isLinked(to)) return
  const pre = role.kind === 'preCandidate'
  const term = pre ? s.term + 1 : s.term
  s.send(to, voteMessage(s, term, role.lastIndex, role.lastTerm, pre, role.force))
}

/** Requests the vote of a voter that became reachable during a campaign. */
export function requestVoteOnLinkUp(s: RaftState, peer: NodeId): void {
  const role = s.role
  if (role.kind !== 'preCandidate' && role.kind !== 'candidate') return
  if (!role.votes.has(peer) && s.voters.some(voter => voter.id === peer)) requestVote(s, role, peer)
}

/** Counts this node's own vote once it is persisted: only a persisted vote may elect a leader. */
export function ownVoteSaved(s: RaftState): void {
  const role = s.role
  if (role.kind !== 'candidate' || s.savedSeq < role.ownVoteSeq || role.votes.has(s.selfId)) return
  role.votes.set(s.selfId, true)
  tally(s)
}

function tally(s: RaftState): void {
  const role = s.role
  if (role.kind !== 'preCandidate' && role.kind !== 'candidate') return
  let granted = 0
  for (const voter of s.voters) if (role.votes.get(voter.id) === true) granted++
  if (granted < s.majority) return
  if (role.kind === 'preCandidate') startVote(s, role.lastIndex, role.lastTerm, false)
  else if (role.votes.get(s.selfId) === true) becomeLeader(s)
}

export function campaignTick(s: RaftState, role: CampaignRole, count: number): void {
  role.roundTicks += count
  // R-E6: the next round waits for a new randomized timeout.
  if (role.roundTicks >= s.ticks.voteRound) becomeFollower(s, s.term, null)
}

export function receiveVote(s: RaftState, from: NodeId, m: VoteMessage): void {
  if (m.candidateId !== from) return
  const reason = evaluateVote(s, m)
  if (reason !== VoteReason.none) {
    replyToVote(s, from, m, reason)
    return
  }
  if (!m.pre) {
    if (s.vote !== m.candidateId) {
      s.vote = m.candidateId
      s.saveHardState()
    }
    if (s.role.kind === 'preCandidate') becomeFollower(s, s.term, null)
    s.waitFullTimeout()
  }
  replyToVote(s, from, m, reason)
}

function evaluateVote(s: RaftState, m: VoteMessage): VoteReason {
  // R-D7: a candidate with an entry belongs to the group that exists, and its log names the voters.
  if (s.configuration === null && m.lastIndex === 0) return VoteReason.notBootstrapped
  if (!mayBeVoter(s, m)) return VoteReason.unknownCandidate
  if (m.pre ? m.term <= s.term : m.term < s.term) return VoteReason.olderTerm
  // R-E3, R-E4: an active leader is not replaced unless it transfers leadership itself.
  if (!m.force && s.activeLeaderId !== null) return VoteReason.hasLeader
  if (!m.pre && m.term > s.term) becomeFollower(s, m.term, null)
  if (!m.pre && s.vote !== null && s.vote !== m.candidateId) return VoteReason.votedForAnother
  return evaluateLog(s, m)
}

/**
 * Whether the candidate may be a voter by a configuration that is missing here. Then its vote may
 * be needed, and it is enough that its log is ahead. With an equal log this node would know that
 * configuration too.
 */
function mayBeVoter(s: RaftState, m: VoteMessage): boolean {
  if (s.isVoterWith(m.candidateId, m.candidateUid)) return true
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
  const role = s.role
  if (role.kind !== (m.pre ? 'preCandidate' : 'candidate')) return
  if (role.kind !== 'preCandidate' && role.kind !== 'candidate') return
  const expected = m.pre && m.granted ? s.term + 1 : s.term
  if (m.term !== expected) return
  role.votes.set(from, m.granted)
  if (m.granted && m.recovering) role.isRecovery = true
  tally(s)
}

/**
 * Campaigns immediately, without pre-votes and even though voters have an active leader, because
 * that leader is transferring leadership.
 */
export function receiveTimeoutNow(s: RaftState, from: NodeId, m: TimeoutNowMessage): void {
  if (m.term !== s.term || s.role.kind !== 'follower' || s.role.leaderId !== from) return
  if (!mayLead(s) || !s.intact) {
    s.report(
      'warn',
      `LMQ1024: ${from} is transferring leadership here, but this node may not campaign now`
    )
    return
  }
  startVote(s, s.log.lastIndex, s.log.lastTerm, true)
}
