import type { Progress } from './progress.ts'
import { FREE_PERMILLE_MIN } from './proposals.ts'
import { voterOf } from './quorum.ts'
import { becomeFollower } from './roles.ts'
import type { LeaderRole, RaftState } from './state.ts'
import { AppendResult, Listing, type NodeId } from './types.ts'

/** Leadership transfers: on request, to the preferred leader, or away from a degraded node. */

/** Fraction of the transfer timeout spent waiting for the commit. This disk may never finish. */
const COMMIT_FRACTION = 1 / 4

export function startTransfer(s: RaftState, target: NodeId | null): void {
  const role = s.role
  if (role.kind !== 'leader') {
    transferEnded(s, target, false, 'this node is not the leader')
    return
  }
  if (role.transfer !== null) {
    transferEnded(
      s,
      target,
      false,
      `leadership is already being transferred to ${role.transfer.target}`
    )
    return
  }
  const chosen = target ?? bestPeer(s, role)?.id ?? null
  const p = chosen === null ? undefined : voterProgress(s, role, chosen)
  if (chosen === null || p === undefined || !p.voter || !p.linked) {
    transferEnded(s, target, false, 'no connected voter to transfer leadership to')
    return
  }
  if (target !== null && isUnlistedUnlikeLeader(s, p)) {
    const reason = `clients would not find ${chosen}, which no name server lists: see its namesrvAddr`
    transferEnded(s, target, false, reason)
    return
  }
  begin(s, role, chosen)
}

function begin(s: RaftState, role: LeaderRole, target: NodeId): void {
  role.transfer = { target, ticks: 0, sent: false }
  tryTimeoutNow(s, role)
}

function transferEnded(s: RaftState, target: NodeId | null, ok: boolean, reason: string): void {
  s.emit({ kind: 'transferEnded', target, ok, reason })
}

/**
 * Sends TimeoutNow once the target has the whole log; before that its campaign would fail. Also
 * waits a while for the commit, because only a leader can acknowledge the sends in its last
 * entries.
 */
export function tryTimeoutNow(s: RaftState, role: LeaderRole): void {
  const { transfer } = role
  if (transfer === null || transfer.sent) return
  if (s.commitIndex < s.log.lastIndex && transfer.ticks < COMMIT_FRACTION * s.ticks.transfer) return
  const p = voterProgress(s, role, transfer.target)
  if (p === undefined || !p.linked || p.matchIndex !== s.log.lastIndex) return
  transfer.sent = true
  s.send(transfer.target, {
    type: 'timeoutNow',
    term: s.term,
    leaderId: s.selfId,
    lastIndex: s.log.lastIndex
  })
}

/**
 * R-E11: if an uncommitted entry of this leader is damaged, possibly no other node has it. Then
 * nothing after it is ever committed, and no transfer succeeds. After two timeouts without a repair
 * the leader steps down, so that the others elect a leader without that entry.
 */
export function stepDownIfStuck(s: RaftState, role: LeaderRole, count: number): boolean {
  // Committed faults before it, trimmed everywhere else, do not prevent a transfer.
  const fault = s.log.faults.values().find(({ index }) => index > s.commitIndex)
  if (fault === undefined) {
    role.stuckTicks = 0
    return false
  }
  role.stuckTicks += count
  if (role.stuckTicks < 2 * s.ticks.election) return false
  s.report(
    'error',
    `LMQ1019: entry ${fault.index} is damaged here and not committed, and no peer repaired it: stepping down`
  )
  becomeFollower(s, s.term, null)
  return true
}

export function transferTick(s: RaftState, role: LeaderRole, count: number): void {
  if (role.transfer !== null) {
    role.transfer.ticks += count
    if (role.transfer.ticks < s.ticks.transfer) {
      tryTimeoutNow(s, role)
      return
    }
    const { target } = role.transfer
    role.transfer = null
    // Each attempt delays sends.
    if (target === s.preferredLeaderId || s.indexing) {
      role.preferredWaitTicks = role.preferredBackoffTicks
      role.preferredBackoffTicks *= 2
    }
    transferEnded(s, target, false, 'the peer did not take over in time')
    return
  }
  role.preferredWaitTicks = Math.max(0, role.preferredWaitTicks - count)
  role.preferredCheckTicks += count
  if (role.preferredCheckTicks < s.ticks.preferredCheck) return
  const elapsed = role.preferredCheckTicks
  role.preferredCheckTicks = 0
  if (isDegraded(s)) transferIfDegraded(s, role)
  else checkForBetterLeader(s, role, elapsed)
}

/** Whether this many ticks may start a transfer to a better leader. */
export function isBetterLeaderDue(s: RaftState, role: LeaderRole, count: number): boolean {
  const elapsed = role.preferredCheckTicks + count
  if (role.transfer !== null || elapsed < s.ticks.preferredCheck || isDegraded(s)) return false
  return role.preferredFitTicks + elapsed >= s.ticks.preferredFit && betterLeader(s, role) !== null
}

function isDegraded(s: RaftState): boolean {
  return s.storageSlow || s.damaged || s.diskLevel !== 'ok'
}

/** Whether clients find this leader and would not find that follower (R-E12). */
function isUnlistedUnlikeLeader(s: RaftState, p: Progress): boolean {
  return p.listing === Listing.unlisted && s.listing !== Listing.unlisted
}

function voterProgress(s: RaftState, role: LeaderRole, id: NodeId): Progress | undefined {
  const voter = voterOf(s, id)
  return voter === undefined ? undefined : role.progress.get(voter.uid)
}

export function isHealthy(s: RaftState, p: Progress): boolean {
  return (
    p.linked &&
    p.state === 'replicate' &&
    !p.lacksState &&
    p.sinceContactTicks < s.ticks.election &&
    p.result === AppendResult.ok &&
    p.diskOk
  )
}

/**
 * Whether the follower is within one window of the end of the log (in bytes where sizes are known).
 */
export function isCaughtUp(s: RaftState, p: Progress): boolean {
  if (p.matchIndex === s.log.lastIndex) return true
  const { locations } = s.log
  if (!locations.isRecent(p.matchIndex + 1)) return false
  return s.log.index.endPosition - locations.positionAt(p.matchIndex + 1) <= s.limits.windowBytes
}

/** Returns the voters that could lead at once. */
function eligibleFollowers(s: RaftState, role: LeaderRole): Progress[] {
  return [...role.progress.values()].filter(
    p => p.voter && isHealthy(s, p) && isCaughtUp(s, p) && p.freePermille >= FREE_PERMILLE_MIN
  )
}

/**
 * Transfers leadership away from a node with a slow or full disk or a damaged log, to a healthy
 * follower that has caught up (R-D9).
 */
export function transferIfDegraded(s: RaftState, role: LeaderRole): void {
  if (role.transfer !== null || !isDegraded(s)) return
  const eligible = eligibleFollowers(s, role)
  const found = eligible.filter(p => !isUnlistedUnlikeLeader(s, p))
  const p = nextTarget(role, found.length > 0 ? found : eligible)
  if (p === undefined) return
  role.lastTransferTarget = p.id
  s.report('warn', `LMQ1020: this node's storage is degraded: transferring leadership to ${p.id}`)
  begin(s, role, p.id)
}

/**
 * Chooses round robin, because the last target may be recovering or damaged, which is not known
 * here.
 */
function nextTarget(role: LeaderRole, candidates: readonly Progress[]): Progress | undefined {
  return candidates[
    (candidates.findIndex(({ id }) => id === role.lastTransferTarget) + 1) % candidates.length
  ]
}

/**
 * Transfers leadership once a better leader has been available for a while. Restarted name servers
 * learn of the members one after another, and that must not trigger a transfer.
 */
function checkForBetterLeader(s: RaftState, role: LeaderRole, elapsedTicks: number): void {
  const better = role.ready ? betterLeader(s, role) : null
  if (better === null) {
    role.preferredFitTicks = 0
    return
  }
  role.preferredFitTicks += elapsedTicks
  if (role.preferredFitTicks < s.ticks.preferredFit || role.preferredWaitTicks > 0) return
  role.preferredFitTicks = 0
  if (s.listing === Listing.unlisted && better.listing === Listing.listed)
    s.report(
      'warn',
      `LMQ1021: no name server lists this node, so clients cannot find it: transferring leadership to ${better.id}`
    )
  else if (s.indexing && !better.indexing) {
    role.lastTransferTarget = better.id
    s.report(
      'info',
      `this node is still indexing tiered storage: transferring leadership to ${better.id}`
    )
  } else s.report('info', `transferring leadership to the preferred leader ${better.id}`)
  begin(s, role, better.id)
}

/**
 * Returns the follower that should lead instead of this node: one that clients can find if they
 * cannot find this node (R-E12), else one with the indexes that this node lacks (R-H8), else the
 * preferred leader. Returns null if there is none. No criterion undoes an earlier one, so
 * leadership converges.
 */
function betterLeader(s: RaftState, role: LeaderRole): Progress | null {
  const eligible = eligibleFollowers(s, role)
  const preferred = eligible.find(({ id }) => id === s.preferredLeaderId)
  if (s.listing === Listing.unlisted) {
    const listed = eligible.filter(({ listing }) => listing === Listing.listed)
    if (listed.length > 0) return listed.find(p => p === preferred) ?? listed[0]!
  }
  if (s.indexing) {
    const indexed = eligible.filter(p => !p.indexing && !isUnlistedUnlikeLeader(s, p))
    if (indexed.length > 0) return nextTarget(role, indexed)!
  } else if (preferred?.indexing === true) return null
  return preferred === undefined || isUnlistedUnlikeLeader(s, preferred) ? null : preferred
}

/**
 * Returns the preferred leader if it is healthy, else the follower with the longest log; ties go to
 * the smaller id. One that clients would not find comes last, and before it one that is indexing.
 */
function bestPeer(s: RaftState, role: LeaderRole): Progress | null {
  let best: Progress | null = null
  for (const p of role.progress.values()) {
    if (!p.voter || !isHealthy(s, p)) continue
    if (p.id === s.preferredLeaderId && canServeAllRequests(s, p) && !isUnlistedUnlikeLeader(s, p))
      return p
    if (best === null || isBetter(s, p, best)) best = p
  }
  return best
}

/** Whether the follower could serve sends and old messages at once. */
function canServeAllRequests(s: RaftState, p: Progress): boolean {
  return !p.indexing && isCaughtUp(s, p)
}

function isBetter(s: RaftState, p: Progress, than: Progress): boolean {
  const isUnlisted = isUnlistedUnlikeLeader(s, p)
  if (isUnlisted !== isUnlistedUnlikeLeader(s, than)) return !isUnlisted
  if (canServeAllRequests(s, p) !== canServeAllRequests(s, than)) return canServeAllRequests(s, p)
  if (p.matchIndex !== than.matchIndex) return p.matchIndex > than.matchIndex
  return p.id < than.id
}
