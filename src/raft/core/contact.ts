import type { Progress } from './progress.ts'
import { countVoters, progressOf, quorumValue } from './quorum.ts'
import { becomeFollower } from './roles.ts'
import type { LeaderRole, RaftState } from './state.ts'
import type { KeepAliveMessage, NodeId } from './types.ts'

/** Failure detection between a leader and its followers (R-E10, R-E14, R-E15). */

/** A follower no longer counts as active after this many connections without progress. */
const FAILED_CONNECTIONS_MAX = 2

/** Restarts the follower's election timer. */
export function leaderContact(s: RaftState): void {
  s.sinceLeaderTicks = 0
  s.electionTicks = 0
  s.voteLeaseTick = 0
  s.campaignBackoffTick = 0
  s.electionTimeout.contact(0, s.nowTick)
  if (s.timeoutTicks < s.ticks.election) s.waitFullTimeout()
}

/**
 * R-E15: counts the bytes of an incomplete frame as contact. The frame delays the heartbeats or
 * replies behind it, so it takes their place.
 */
export function partialFrame(s: RaftState, peer: NodeId): void {
  const { role } = s
  if (role.kind === 'leader') {
    const p = progressOf(s, role, peer)
    if (p !== undefined) p.sinceContactTicks = 0
  } else if (role.kind === 'follower' && role.leaderId === peer && !role.leaderGone) {
    leaderContact(s)
    sendKeepAlive(s)
  }
}

/** Tells the active leader, if any, that this follower is alive although it cannot reply yet. */
export function sendKeepAlive(s: RaftState): void {
  const to = s.activeLeaderId
  if (to !== null) s.send(to, { type: 'keepAlive', term: s.term, syncMs: s.syncMs })
}

export function receiveKeepAlive(s: RaftState, from: NodeId, m: KeepAliveMessage): void {
  if (s.role.kind !== 'leader' || m.term !== s.term) return
  const p = progressOf(s, s.role, from)
  if (p === undefined || !p.linked) return
  p.sinceContactTicks = 0
  p.syncMs = m.syncMs
}

/** R-E10 (CheckQuorum): steps down and returns false if no majority is active. */
export function checkQuorum(s: RaftState, role: LeaderRole): boolean {
  const gapTicks = -quorumValue(s, role, 0, p => -p.sinceContactTicks)
  s.electionTimeout.contact(gapTicks, s.nowTick)
  const timeout = s.electionTimeout.ticks
  const isActive = (p: Progress): boolean => p.sinceContactTicks < timeout && !losesEntries(p)
  if (countVoters(role, isActive) >= s.majority) return true
  const silent = [...role.progress.values()].filter(p => p.voter && !isActive(p))
  const names = silent.map(p =>
    losesEntries(p) ? `${p.id}, whose connections break before entries arrive` : p.id
  )
  s.report(
    'warn',
    `LMQ1013: only ${s.voters.length - silent.length} of ${s.voters.length} voters responded within the election timeout of ${timeout * s.tickMs} ms (not ${names.join(', ')}): stepping down`
  )
  becomeFollower(s, s.term, null)
  return false
}

/**
 * Whether the link carries heartbeats but no entries, as with a wrong MTU. Each new connection
 * would otherwise restart all timeouts, and keep a leader that cannot commit.
 */
export function losesEntries(p: Progress): boolean {
  return p.failedConnections >= FAILED_CONNECTIONS_MAX
}
