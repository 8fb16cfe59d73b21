import { becomeSnapshot, snapshotTick } from './offers.ts'
import type { Progress } from './progress.ts'
import { progressOf } from './quorum.ts'
import type { LeaderRole, RaftState } from './state.ts'
import { type AppendMessage, AppendResult, type NodeId, Rank } from './types.ts'

/** The leader's sending of entries, probes and heartbeats. */

const PROBE_BYTES = 64 * 1024

function sendAppend(
  s: RaftState,
  role: LeaderRole,
  p: Progress,
  prevIndex: number,
  count: number,
  payloadBytes: number,
  mayWait: boolean = false
): void {
  p.streamSeq++
  p.sinceSentTicks = 0
  p.sentCommit = s.commitIndex
  const message: AppendMessage = {
    type: 'append',
    term: s.term,
    leaderId: s.selfId,
    prevIndex,
    prevTerm: s.log.terms.termAt(prevIndex),
    commit: s.commitIndex,
    count,
    payloadBytes,
    readSeq: role.readSeq,
    logStart: s.log.firstIndex,
    streamSeq: p.streamSeq,
    toIncarnation: p.incarnation,
    unfit: (s.rank & Rank.unfit) !== 0,
    toUid: p.uid
  }
  s.send(p.id, message, mayWait)
}

/**
 * Sends an append without entries: a heartbeat, a commit notice, a read round, or a probe. It names
 * the entry before `nextIndex`, so that a lost window shows up as a conflict.
 */
export function sendEmpty(
  s: RaftState,
  role: LeaderRole,
  p: Progress,
  mayWait: boolean = false
): void {
  if (!p.linked) return
  // The term before a trimmed entry is no longer known.
  if (p.nextIndex < s.log.firstSentIndex) {
    if (p.state === 'snapshot') p.nextIndex = s.log.firstSentIndex
    else becomeSnapshot(s, p, p.nextIndex)
  }
  if (p.state === 'probe') p.probeSent = true
  sendAppend(s, role, p, p.nextIndex - 1, 0, 0, mayWait && p.state === 'replicate')
}

/** Sends as much as the follower's state and window allow. */
export function sendPending(s: RaftState, role: LeaderRole, p: Progress): void {
  if (!p.linked) return
  if (p.state !== 'snapshot' && p.nextIndex < s.log.firstSentIndex) {
    becomeSnapshot(s, p, p.nextIndex)
    return
  }
  if (p.state === 'probe') {
    if (!p.probeSent && p.result === AppendResult.ok) probe(s, role, p)
    return
  }
  if (p.state !== 'replicate' || p.readRequestId !== 0) return
  const lastIndex = lastIndexToSend(s, role, p)
  while (p.nextIndex <= lastIndex && hasWindow(s, p)) {
    if (!s.log.locations.isRecent(p.nextIndex)) {
      requestRead(s, p, lastIndex)
      return
    }
    sendFromTail(s, role, p, lastIndex)
  }
}

/**
 * R-M8: returns the last entry that this follower may get. Another member may count a learner as a
 * voter while this leader's first entry, or the learner's demotion, is uncommitted. If only the
 * learner had that entry, it would neither campaign nor vote, and the others may need its vote.
 */
function lastIndexToSend(s: RaftState, role: LeaderRole, p: Progress): number {
  if (p.voter) return s.log.lastIndex
  if (s.commitIndex < role.ownFirstIndex) return s.commitIndex
  if (s.configurationIndex <= s.commitIndex) return s.log.lastIndex
  const before = s.log.configurations.at(-2)?.configuration.members ?? []
  const isDemoted = before.some(({ uid, role }) => uid === p.uid && role === 'voter')
  return isDemoted ? s.commitIndex : s.log.lastIndex
}

/** Probes with small entries attached: a new leader's no-op then needs no second round trip. */
function probe(s: RaftState, role: LeaderRole, p: Progress): void {
  let bytes = 0
  let last = p.nextIndex - 1
  while (
    last < lastIndexToSend(s, role, p) &&
    s.log.locations.isRecent(last + 1) &&
    bytes + s.log.locations.sizeAt(last + 1) <= PROBE_BYTES
  ) {
    last++
    bytes += s.log.locations.sizeAt(last)
  }
  p.probeSent = true
  sendAppend(s, role, p, p.nextIndex - 1, last - p.nextIndex + 1, bytes)
}

function hasWindow(s: RaftState, p: Progress): boolean {
  return p.inFlightBytes < s.limits.windowBytes && p.framesInFlight < s.limits.windowFrames
}

function sendFromTail(s: RaftState, role: LeaderRole, p: Progress, lastIndex: number): void {
  const first = p.nextIndex
  let last = first
  let bytes = s.log.locations.sizeAt(first)
  while (last < lastIndex && bytes + s.log.locations.sizeAt(last + 1) <= s.limits.frameBytes) {
    last++
    bytes += s.log.locations.sizeAt(last)
  }
  sendAppend(s, role, p, first - 1, last - first + 1, bytes)
  p.sent(last, bytes, s.nowTick)
}

function requestRead(s: RaftState, p: Progress, lastIndex: number): void {
  p.readRequestId = s.nextRequestId()
  s.emit({
    kind: 'readEntries',
    peer: p.id,
    requestId: p.readRequestId,
    firstIndex: p.nextIndex,
    lastIndex: Math.min(lastIndex, s.log.locations.recentFrom - 1),
    maxBytes: s.limits.frameBytes
  })
}

/**
 * Sends entries that were read from disk as one frame, if they are still the next ones that the
 * follower needs.
 */
export function entriesRead(
  s: RaftState,
  peer: NodeId,
  requestId: number,
  firstIndex: number,
  sizesBytes: readonly number[]
): void {
  if (s.role.kind !== 'leader') return
  const p = progressOf(s, s.role, peer)
  if (p === undefined || p.readRequestId !== requestId) return
  p.readRequestId = 0
  // The read failed, and the next heartbeat retries. Damage is reported by a separate event.
  if (sizesBytes.length === 0 || p.state !== 'replicate' || p.nextIndex !== firstIndex) return
  const last = Math.min(firstIndex + sizesBytes.length - 1, s.log.lastIndex)
  let bytes = 0
  for (let at = 0; at <= last - firstIndex; at++) bytes += sizesBytes[at] as number
  sendAppend(s, s.role, p, firstIndex - 1, last - firstIndex + 1, bytes)
  p.sent(last, bytes, s.nowTick)
  sendPending(s, s.role, p)
}

export function sendPendingToAll(s: RaftState, role: LeaderRole): void {
  for (const p of role.progress.values()) sendPending(s, role, p)
}

/**
 * Notifies followers of a new commit index: idle ones immediately, busy ones with their next
 * append.
 */
export function broadcastCommit(s: RaftState, role: LeaderRole): void {
  for (const p of role.progress.values()) sendCommitTo(s, role, p)
}

export function sendCommitTo(s: RaftState, role: LeaderRole, p: Progress): void {
  if (p.state !== 'replicate' || p.framesInFlight > 0 || p.sentCommit >= s.commitIndex) return
  sendEmpty(s, role, p, true)
}

/**
 * Sends heartbeats. Any frame counts as one. A heartbeat also polls paused followers and repeats
 * lost probes.
 */
export function heartbeats(s: RaftState, role: LeaderRole, count: number): void {
  for (const p of role.progress.values()) {
    p.sinceSentTicks += count
    p.sinceContactTicks += count
    snapshotTick(s, p, count)
    if (!p.linked || p.sinceSentTicks < s.ticks.heartbeat) continue
    sendEmpty(s, role, p)
    sendPending(s, role, p)
  }
}
