import { advanceLeaderCommit } from './commit.ts'
import { sendCommitTo, sendPending } from './leaderSend.ts'
import { becomeSnapshot, updateLacksSpace, updateLacksState } from './offers.ts'
import type { Progress } from './progress.ts'
import { confirmReads } from './reads.ts'
import { becomeFollower } from './roles.ts'
import type { LeaderRole, RaftState } from './state.ts'
import { tryTimeoutNow } from './transfer.ts'
import { type AppendReplyMessage, AppendResult, type NodeId } from './types.ts'

/** The leader's handling of append replies. */

export function receiveAppendReply(s: RaftState, from: NodeId, m: AppendReplyMessage): void {
  if (m.nodeId !== from) return
  if (m.term > s.term) {
    becomeFollower(s, m.term, null)
    return
  }
  if (m.term < s.term || s.role.kind !== 'leader') return
  const role = s.role
  const p = role.progress.get(m.nodeUid)
  // R-R1: an acknowledgement from before a crash, or from a lost disk, is ignored.
  if (p === undefined || p.id !== from || !p.linked || p.incarnation !== m.incarnation) return
  p.sinceContactTicks = 0
  p.applied = m.applied
  p.freePermille = m.freePermille
  p.trimTo = m.trimTo
  p.syncMs = m.syncMs
  p.rank = m.rank
  updateLacksState(s, p, m.applied < m.logStart - 1)
  updateLacksSpace(s, p, m.result === AppendResult.diskFull && m.logStart < s.log.firstIndex)
  if (m.readSeq > p.readSeqAcked && m.readSeq <= role.readSeq) {
    p.readSeqAcked = m.readSeq
    confirmReads(s, role)
  }
  if (m.streamSeq < p.validFromSeq || m.streamSeq > p.streamSeq) return
  if (m.match > s.log.lastIndex) {
    s.report(
      'error',
      `LMQ1015: ${from} claims to match up to ${m.match}, this log ends at ${s.log.lastIndex}`
    )
    return
  }
  switch (m.result) {
    case AppendResult.ok:
      accepted(s, role, p, m)
      return
    case AppendResult.conflict:
      conflict(s, role, p, m)
      return
    case AppendResult.diskFull:
    case AppendResult.recovering:
    case AppendResult.corrupt:
    case AppendResult.busy:
      pauseFollower(s, role, p, m)
      return
  }
}

function accepted(s: RaftState, role: LeaderRole, p: Progress, m: AppendReplyMessage): void {
  p.result = AppendResult.ok
  const moved = p.acknowledged(m.match)
  p.releaseInFlight(m.settled)
  p.lastMatch = m.match
  // A follower with a damaged entry accepts later ones, but still cannot get the damaged one from
  // here.
  if (p.state === 'snapshot' && p.lastMatch < s.log.firstSentIndex - 1) return
  if (p.state !== 'replicate')
    p.becomeReplicate(Math.max(p.matchIndex, Math.min(m.received, s.log.lastIndex)) + 1)
  if (moved) advanceLeaderCommit(s, role)
  sendPending(s, role, p)
  sendCommitTo(s, role, p)
  if (role.transfer !== null) tryTimeoutNow(s, role)
}

/**
 * R-L3: continues the search in the leader's log from the follower's hint, never below what is
 * known to match.
 */
function conflict(s: RaftState, role: LeaderRole, p: Progress, m: AppendReplyMessage): void {
  p.result = AppendResult.ok
  if (p.state === 'snapshot') return
  if (m.lastIndex + 1 < s.log.firstSentIndex) {
    becomeSnapshot(s, p, m.lastIndex + 1)
    return
  }
  const found = s.log.terms.findAtMost(Math.min(m.hintIndex, s.log.lastIndex), m.hintTerm)
  const below = p.state === 'probe' ? p.nextIndex - 1 : p.nextIndex
  p.becomeProbe(Math.max(p.matchIndex + 1, Math.min(found + 1, below)))
  sendPending(s, role, p)
}

const RESULT_TEXTS: Record<AppendResult, string> = {
  [AppendResult.ok]: 'ok',
  [AppendResult.conflict]: 'conflict',
  [AppendResult.diskFull]: 'its disk is full',
  [AppendResult.recovering]: 'it is recovering',
  [AppendResult.corrupt]: 'the entry before them is damaged there',
  [AppendResult.busy]: 'it is busy'
}

/**
 * R-R2: pauses the follower and polls it with each heartbeat. Entries that it rejected are resent
 * later.
 */
function pauseFollower(s: RaftState, role: LeaderRole, p: Progress, m: AppendReplyMessage): void {
  if (p.result !== m.result)
    s.report('warn', `LMQ1016: ${p.id} is not accepting entries: ${RESULT_TEXTS[m.result]}`)
  const moved = p.acknowledged(m.match)
  p.lastMatch = m.match
  // A corrupt entry does not move the stream back (R-L2). Otherwise start again from what is known
  // to match.
  p.becomeProbe(m.result === AppendResult.corrupt ? p.nextIndex : p.matchIndex + 1)
  p.result = m.result
  if (moved) advanceLeaderCommit(s, role)
}
