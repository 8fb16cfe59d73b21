import { followLeader } from './follower.ts'
import { sendPending } from './leaderSend.ts'
import { awaitingSnapshot, retryOffer } from './offers.ts'
import { becomeStopped } from './roles.ts'
import type { LeaderRole, RaftState } from './state.ts'
import type { NodeId, SnapshotDoneMessage, SnapshotFacts, SnapshotOfferMessage } from './types.ts'

/**
 * The follower's side of snapshots, when its next entry was trimmed on the leader (R-S). It copies
 * the snapshot next to its log and then switches to it. Until then it votes and acknowledges based
 * on its old log.
 */

export function receiveSnapshotDone(s: RaftState, from: NodeId, m: SnapshotDoneMessage): void {
  if (s.role.kind !== 'leader') return
  const p = awaitingSnapshot(s, from)
  if (p === null || p.snapshot?.snapshotId !== m.snapshotId) return
  if (m.ok && p.state === 'snapshot') {
    p.becomeProbe(Math.max(p.matchIndex, p.snapshot.index) + 1)
    sendPending(s, s.role as LeaderRole, p)
    return
  }
  if (!m.ok) s.report('warn', `LMQ1018: ${from} rejected snapshot ${m.snapshotId}: ${m.remark}`)
  retryOffer(s, p, m.ok ? null : m.remark)
}

export function receiveSnapshotOffer(s: RaftState, from: NodeId, m: SnapshotOfferMessage): void {
  if (m.leaderId !== from || m.term < s.term) return
  const role = followLeader(s, from, m.term)
  if (role === null) return
  const { snapshotId, index, indexTerm, headerCrc } = m
  const snapshot: SnapshotFacts = { snapshotId, index, indexTerm, headerCrc }
  if (isUseful(s, snapshot)) s.emit({ kind: 'installSnapshot', from, snapshot })
  else sendDone(s, from, snapshotId, true, '')
}

/**
 * Whether to act on an offer. A node that has the snapshot's last entry only in memory, for lack of
 * space, learns from it what to delete (R-S2). While commits wait for it, no later offer has more.
 */
export function isUseful(s: RaftState, snapshot: SnapshotFacts): boolean {
  return (s.diskLevel === 'full' && snapshot.index > s.log.durableIndex) || isNeeded(s, snapshot)
}

/**
 * Whether the snapshot contains anything new. A late offer must never remove acknowledged entries
 * (R-S). A node that lacks its state takes it from a snapshot of any entry, and keeps its log
 * entries after that one.
 */
function isNeeded(s: RaftState, { index, indexTerm }: SnapshotFacts): boolean {
  if (s.lacksState && index >= s.log.firstIndex - 1) return true
  // R-D15: a replay may have stopped at a committed entry that is written off.
  if (index <= s.commitIndex)
    return s.appliedIndex < index && s.log.validIndex < Math.min(index, s.log.index.writtenOffIndex)
  return index > s.log.validIndex || s.log.terms.termAt(index) !== indexTerm
}

/** The copy is complete. The log advanced in the meantime, so check again whether it is needed. */
export function snapshotCopied(s: RaftState, snapshot: SnapshotFacts): void {
  if (!isNeeded(s, snapshot)) {
    s.report('info', `snapshot ${snapshot.snapshotId} is no longer needed`)
    s.emit({ kind: 'dropSnapshot', snapshotId: snapshot.snapshotId })
    if (s.role.kind === 'follower' && s.role.leaderId !== null)
      sendDone(s, s.role.leaderId, snapshot.snapshotId, true, '')
    return
  }
  becomeStopped(s)
  s.emit({ kind: 'switchLog', snapshot })
}

export function snapshotAbandoned(s: RaftState, snapshotId: string, reason: string): void {
  if (s.role.kind === 'follower' && s.role.leaderId !== null)
    sendDone(s, s.role.leaderId, snapshotId, false, reason)
}

function sendDone(s: RaftState, to: NodeId, snapshotId: string, ok: boolean, remark: string): void {
  s.send(to, { type: 'snapshotDone', snapshotId, ok, remark })
}
