/**
 * Decides which states of a core count as equal. Time is removed: every timeout may expire at any
 * moment, and no lease ever protects a leader. docs/internals/exhaustive-check.md has the reasons.
 */
import type { Message } from '../../../src/raft/core/index.ts'
import { LEADERLESS_TIMEOUTS } from '../../../src/raft/core/powerLossRecovery.ts'
import { followerRole, type RaftState } from '../../../src/raft/core/state.ts'

/** More ticks than any timeout. */
const FOREVER_TICKS = 1_000_000

/** Fields that are left out of the key. All others are included, also those that are added later. */
const OMITTED: ReadonlySet<string> = new Set([
  // Constant, or output.
  ...['options', 'limits', 'ticks', 'tickMs', 'slowDiskMs', 'effects', 'waitedFor'],
  // They only decide when a timeout expires.
  ...['random', 'electionTimeout', 'backoff', 'timeoutTicks', 'paddedTerm', 'syncChangedTick'],
  // The log's entries, which the key of the disk identifies.
  ...['index', 'terms', 'locations', 'faults'],
  // Only for addresses, status pages and snapshots.
  ...['hello', 'raftAddress', 'brokerAddress', 'applied', 'lastMatch'],
  // Each save completes within its action.
  'ownVoteSeq'
])

/**
 * Resets timers and counters after an action, to the values that permit the most. Without
 * `hasFallback`, a recovering member never gives up waiting for an intact majority (R-D6w).
 */
export function normalize(s: RaftState, hasFallback: boolean): void {
  s.nowTick = s.electionTicks = s.voteLeaseTick = s.campaignBackoffTick = 0
  s.lastPreVote = s.rivalRejection = null
  s.sinceLeaderTicks = s.ticks.election
  s.leaderlessTicks = hasFallback ? LEADERLESS_TIMEOUTS * s.ticks.election : 0
  s.joinRequests.clear()
  for (const [uid, report] of s.voterReports) {
    // A report of an active leader blocks R-D6w exactly as a missing one does.
    if (s.intact || report.hasLeader) s.voterReports.delete(uid)
    report.ticksAgo = 0
    if (hasFallback) report.intact = false
  }
  if (s.configuration !== null) for (const link of s.links.values()) link.empty = false
  const { role } = s
  if (role.kind === 'follower') {
    // As after a timeout. The leader's next append repeats all that the role holds.
    s.role = followerRole(null)
  } else if (role.kind === 'leader') {
    role.preferredCheckTicks = role.membershipTicks = role.commitWaitTicks = 0
    for (const p of role.progress.values()) {
      p.streamSeq = p.validFromSeq = 1
      p.sinceSentTicks = p.sinceContactTicks = p.failedConnections = p.caughtUpBeats = 0
    }
  } else if (role.kind !== 'stopped') {
    role.hasYielded = true
    for (const votes of [role.votes, role.preVotes])
      for (const [id, isGranted] of votes ?? []) if (!isGranted) votes?.delete(id)
  }
}

/** Ends a round of pre-votes. With three members, one response decides it. */
export function endRound(s: RaftState): void {
  if (s.role.kind === 'preCandidate') s.role = followerRole(null)
  else if (s.role.kind === 'candidate') s.role.preVotes = null
}

/** Removes from a message what `normalize` and the key remove from the state. */
export function normalized(message: Message): Message {
  if (message.type === 'append') return { ...message, streamSeq: 1 }
  if (message.type === 'appendReply') return { ...message, streamSeq: 1, applied: 0 }
  return message.type === 'vote' ? { ...message, padded: false } : message
}

/** Makes the next tick an election timeout. A leader then steps down (R-E10). */
export function expireTimeout(s: RaftState): void {
  s.electionTicks = FOREVER_TICKS
  // One tick before the limit, at which a member logs that it waits for the operator.
  if (s.leaderlessTicks > 0) s.leaderlessTicks -= 1
  if (s.role.kind === 'leader')
    for (const p of s.role.progress.values()) p.sinceContactTicks = FOREVER_TICKS
}

/** Makes a leader's next tick a heartbeat to its idle followers, and promote a learner (R-M4). */
export function expireHeartbeat({ role }: RaftState): void {
  if (role.kind !== 'leader') return
  role.membershipTicks = FOREVER_TICKS
  for (const p of role.progress.values()) {
    p.caughtUpBeats = FOREVER_TICKS
    if (p.framesInFlight === 0 && !p.probeSent) p.sinceSentTicks = FOREVER_TICKS
  }
}

/** Returns a text that is equal for equivalent states with equal logs. */
export function keyOf(s: RaftState): string {
  const parts: unknown[] = [s.log.durableIndex, s.log.locations.recentFrom]
  for (const { index } of s.log.configurations) parts.push(index)
  flatten(s, parts)
  return parts.join()
}

function flatten(value: unknown, parts: unknown[]): void {
  if (typeof value !== 'object' || value === null) {
    parts.push(typeof value === 'boolean' ? Number(value) : value)
  } else if (Array.isArray(value)) {
    parts.push(`[${value.length}`)
    for (const item of value) flatten(item, parts)
  } else if (value instanceof Map) {
    parts.push(`{${value.size}`)
    for (const key of [...value.keys()].sort(byText)) {
      parts.push(key)
      flatten(value.get(key), parts)
    }
  } else if (value instanceof Set) {
    flatten([...value].sort(byText), parts)
  } else {
    const fields = value as Record<string, unknown>
    for (const name in fields) if (!OMITTED.has(name)) flatten(fields[name], parts)
  }
}

/** Orders the distinct members of a set. */
function byText(a: unknown, b: unknown): number {
  return `${a}` < `${b}` ? -1 : 1
}
