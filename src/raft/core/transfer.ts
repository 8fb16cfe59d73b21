import { losesEntries } from './contact.ts'
import type { Progress } from './progress.ts'
import { FREE_PERMILLE_MIN } from './proposals.ts'
import { countVoters, voterOf } from './quorum.ts'
import { hasLongRepair } from './repair.ts'
import { becomeFollower } from './roles.ts'
import type { LeaderRole, RaftState, Transfer } from './state.ts'
import { AppendResult, type NodeId, Rank, ranks } from './types.ts'

/** Leadership transfers: on request, to the preferred leader, or away from a degraded node. */

/** Fraction of the transfer timeout spent waiting for the commit. This disk may never finish. */
const COMMIT_FRACTION = 1 / 4
/** Recent failures of leaders double the latency at which a disk is slow, at most this often. */
const SLOW_DOUBLINGS_MAX = 3
/** A disk hangs if its latency is this multiple of a slow one's. */
const HUNG_FACTOR = 2 ** SLOW_DOUBLINGS_MAX
/** Election timeouts with a backlog until a link is congested. One large entry takes fewer. */
const CONGESTED_TIMEOUTS = 10
/** Election timeouts without a commit until a term has stalled. A reconnect takes fewer. */
export const STALLED_TIMEOUTS = 4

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
  if (target !== null && isUnfitUnlikeLeader(s, p)) {
    const reason = s.options.rankReasons?.refusal(chosen) ?? `${chosen} is unfit to lead`
    transferEnded(s, target, false, reason)
    return
  }
  if (target !== null && isMuchSlower(s, p.syncMs, s.syncMs)) {
    const reason = `the disk of ${chosen} is slow (${p.syncMs} ms for a sync), so it would not remain leader`
    transferEnded(s, target, false, reason)
    return
  }
  begin(s, role, p, 'requested')
}

function begin(s: RaftState, role: LeaderRole, p: Progress, cause: Transfer['cause']): void {
  // The target finishes its current write, and then needs another for the rest.
  const timeoutTicks = s.ticks.transfer + 2 * Math.floor(latencyMs(s, p) / s.tickMs)
  role.transfer = { target: p.id, cause, timeoutTicks, ticks: 0, sent: false }
  s.emit({ kind: 'transferBegan' })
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
  if (s.commitIndex < s.log.lastIndex && transfer.ticks < COMMIT_FRACTION * transfer.timeoutTicks)
    return
  const p = voterProgress(s, role, transfer.target)
  if (p === undefined || !p.linked || p.matchIndex !== s.log.lastIndex) return
  transfer.sent = true
  // The time for its backlog is no longer needed, and sends wait if the target declines.
  transfer.timeoutTicks = Math.min(transfer.timeoutTicks, transfer.ticks + s.ticks.transfer)
  s.send(transfer.target, {
    type: 'timeoutNow',
    term: s.term,
    leaderId: s.selfId,
    lastIndex: s.log.lastIndex,
    degraded: transfer.cause === 'degraded' || transfer.cause === 'congested',
    congested: transfer.cause === 'congested'
  })
}

/**
 * R-E11: if an uncommitted entry of this leader is damaged, possibly no other node has it. Then
 * nothing after it is ever committed, and no transfer succeeds. After two timeouts without a repair
 * the leader steps down, so that the others elect a leader without that entry.
 */
export function stepDownIfStuck(s: RaftState, role: LeaderRole, count: number): boolean {
  // Committed faults before it, trimmed everywhere else, do not prevent a transfer.
  const [fault] = s.log.faults.from(Math.max(s.commitIndex, s.log.validIndex) + 1, 1)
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

/**
 * R-T5: followers that are far behind get their entries from this node's disk. If that hangs, none
 * catches up for a transfer, so the leader steps down. Each own failure doubles the limit, because
 * the others may be unable to win without its log.
 */
export function stepDownIfDiskHangs(s: RaftState, role: LeaderRole): boolean {
  if (!isHung(s, s.syncMs) || role.transfer !== null) return false
  const failures = s.backoff.failuresOf(s.selfId, s.nowTick)
  if (s.syncMs < HUNG_FACTOR * s.slowDiskMs * 2 ** failures) return false
  const hasFaster = [...role.progress.values()].some(
    p => p.voter && isInContact(s, p) && isMuchSlower(s, s.syncMs, latencyMs(s, p))
  )
  if (!hasFaster || replacement(s, role) !== undefined) return false
  s.report(
    'warn',
    `LMQ1020: this node's storage is degraded (${s.syncMs} ms for a sync), and no follower has caught up: stepping down`
  )
  becomeFollower(s, s.term, null)
  return true
}

export function transferTick(s: RaftState, role: LeaderRole, count: number): void {
  role.backlogTicks = hasLinkBacklog(s, role) ? role.backlogTicks + count : 0
  if (s.commitIndex < s.log.lastIndex) role.commitWaitTicks += count
  if (role.transfer !== null) {
    role.transfer.ticks += count
    if (role.transfer.ticks < transferTimeoutTicks(s, role, role.transfer)) {
      tryTimeoutNow(s, role)
      return
    }
    const { target, cause } = role.transfer
    role.transfer = null
    // Each attempt delays sends.
    if (cause !== 'requested') s.backoff.failed(target, s.nowTick)
    role.transferRetryTick = s.nowTick + s.ticks.preferredCheck
    transferEnded(s, target, false, 'the peer did not take over in time')
    return
  }
  transferIfDegraded(s, role)
  role.preferredCheckTicks += count
  if (role.transfer !== null || role.preferredCheckTicks < s.ticks.preferredCheck) return
  const elapsed = role.preferredCheckTicks
  role.preferredCheckTicks = 0
  if (!isFaulty(s)) checkForBetterLeader(s, role, elapsed)
}

/** The additional time for a slow target applies only while that target responds. */
function transferTimeoutTicks(s: RaftState, role: LeaderRole, transfer: Transfer): number {
  const p = voterProgress(s, role, transfer.target)
  const responds = p?.linked === true && p.sinceContactTicks < s.electionTimeout.ticks
  return responds ? transfer.timeoutTicks : s.ticks.transfer
}

/** Whether this many ticks may start a transfer. */
export function isTransferDue(s: RaftState, role: LeaderRole, count: number): boolean {
  if (role.transfer !== null) return false
  if (s.nowTick + count >= role.transferRetryTick && replacement(s, role) !== undefined) return true
  const elapsed = role.preferredCheckTicks + count
  if (elapsed < s.ticks.preferredCheck || isFaulty(s)) return false
  return role.preferredFitTicks + elapsed >= s.ticks.preferredFit && betterLeader(s, role) !== null
}

/** Whether this node's log is damaged or its disk is full. */
function isFaulty(s: RaftState): boolean {
  return s.damaged || hasLongRepair(s) || s.diskLevel !== 'ok'
}

function isHung(s: RaftState, syncMs: number): boolean {
  return syncMs >= HUNG_FACTOR * s.slowDiskMs
}

/** Whether a latency is slow in itself, and also compared with another. */
function isMuchSlower(s: RaftState, ms: number, thanMs: number): boolean {
  return ms >= s.slowDiskMs && ms > 2 * thanMs
}

/** Returns how long the follower's disk and link currently delay its acknowledgements. */
function latencyMs(s: RaftState, p: Progress): number {
  return Math.max(p.syncMs, p.unacknowledgedTicks(s.nowTick) * s.tickMs)
}

/**
 * R-T2: whether the other voters form a majority that is much faster than this node's disk.
 * Otherwise a slow disk would be part of every commit under any leader, and the election would
 * only add to the delay. A disk that hangs may never be part of one, and a follower may reach
 * voters that this node does not.
 */
function isBottleneck(s: RaftState, role: LeaderRole): boolean {
  if (s.syncMs < s.slowDiskMs) return false
  if (isHung(s, s.syncMs)) return true
  if (s.backoff.isUnstable(s.nowTick)) return false
  // If all disks stall now and then, leadership must not move with each stall.
  const doublings = Math.min(s.backoff.recentFailures(s.nowTick) - 1, SLOW_DOUBLINGS_MAX)
  if (s.syncMs < s.slowDiskMs * 2 ** doublings) return false
  const faster = [...role.progress.values()].filter(
    p => p.voter && isAvailable(s, p) && isMuchSlower(s, s.syncMs, latencyMs(s, p))
  )
  return faster.length >= s.majority
}

/** Whether the other voters form a majority, and entries wait long on the link to each of them. */
function hasLinkBacklog(s: RaftState, role: LeaderRole): boolean {
  let delayed = 0
  for (const p of role.progress.values()) {
    if (!p.voter || !isAvailable(s, p)) continue
    // An entry may wait for the running sync, and then for its own.
    if (p.unacknowledgedTicks(s.nowTick) * s.tickMs < s.slowDiskMs + 2 * p.syncMs) return false
    delayed += 1
  }
  return delayed >= s.majority
}

/**
 * Whether entries do not arrive at some voters, and a majority without them includes a disk that
 * hangs. That member's keep-alives satisfy check-quorum, so only a transfer ends the term.
 */
function isBlockedByHungDisk(s: RaftState, role: LeaderRole): boolean {
  const isLosing = [...role.progress.values()].some(p => p.voter && losesEntries(p))
  if (!isLosing && !isPartitioned(s, role)) return false
  const stores = (p: Progress): boolean =>
    isAvailable(s, p) && !losesEntries(p) && !isHung(s, p.syncMs)
  return countVoters(role, stores) < s.majority
}

/**
 * Whether commits have stalled while one voter's disk hangs and another is unreachable. That voter
 * may be dead and the disk only slow, so each own failure doubles the wait.
 */
function isPartitioned(s: RaftState, role: LeaderRole): boolean {
  const failures = s.backoff.failuresOf(s.selfId, s.nowTick)
  if (role.commitWaitTicks < STALLED_TIMEOUTS * s.electionTimeout.ticks * 2 ** failures)
    return false
  const voters = [...role.progress.values()].filter(p => p.voter)
  return (
    voters.some(p => !isInContact(s, p)) &&
    voters.some(p => isInContact(s, p) && isHung(s, p.syncMs))
  )
}

/**
 * R-T4: whether this node's link may be what limits the group. Only a term of another member shows
 * whether that one's link is faster, so each recent attempt doubles the wait for the next.
 */
function isCongested(s: RaftState, role: LeaderRole): boolean {
  if (isBlockedByHungDisk(s, role)) return true
  if (role.backlogTicks === 0) return false
  const doublings = Math.min(s.backoff.recentFailures(s.nowTick), SLOW_DOUBLINGS_MAX)
  return role.backlogTicks >= CONGESTED_TIMEOUTS * s.ticks.election * 2 ** doublings
}

/** Whether the follower is unfit to lead, and this leader is not (R-E12). */
function isUnfitUnlikeLeader(s: RaftState, p: Progress): boolean {
  return ranks(p, Rank.unfit) && !ranks(s, Rank.unfit)
}

function voterProgress(s: RaftState, role: LeaderRole, id: NodeId): Progress | undefined {
  const voter = voterOf(s, id)
  return voter === undefined ? undefined : role.progress.get(voter.uid)
}

function isInContact(s: RaftState, p: Progress): boolean {
  return p.linked && p.sinceContactTicks < s.ticks.election
}

/** Whether the follower responds and accepts entries, at any speed. */
function isAvailable(s: RaftState, p: Progress): boolean {
  return isInContact(s, p) && p.state === 'replicate' && p.result === AppendResult.ok
}

/** Whether the follower is available, has its state, and has no much slower disk than this node. */
export function isHealthy(s: RaftState, p: Progress): boolean {
  return isAvailable(s, p) && !p.lacksState && !isMuchSlower(s, p.syncMs, s.syncMs)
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

/** Returns the voters that could lead at once, at any speed. */
function eligibleFollowers(s: RaftState, role: LeaderRole): Progress[] {
  return [...role.progress.values()].filter(
    p =>
      p.voter &&
      isAvailable(s, p) &&
      !p.lacksState &&
      isCaughtUp(s, p) &&
      p.freePermille >= FREE_PERMILLE_MIN
  )
}

function isBackingOff(s: RaftState, p: Progress): boolean {
  return s.backoff.remainingTicks(p.id, s.nowTick) > 0
}

/** Applies each criterion in turn, except one that would leave no candidate. */
function narrow(candidates: Progress[], ...criteria: ((p: Progress) => boolean)[]): Progress[] {
  return criteria.reduce(
    (rest, holds) => (rest.some(holds) ? rest.filter(holds) : rest),
    candidates
  )
}

/**
 * Returns the follower that should replace a leader with a slow or full disk or a damaged log
 * (R-D9), or with a congested link (R-T4); undefined if this node is none, or no follower would do
 * better.
 */
function replacement(s: RaftState, role: LeaderRole): Progress | undefined {
  const isSlow = isBottleneck(s, role)
  if (!isSlow && !isFaulty(s) && !isCongested(s, role)) return undefined
  const eligible = eligibleFollowers(s, role).filter(p => {
    if (isFaulty(s)) return true
    if (!isSlow && isPartitioned(s, role)) return !isHung(s, p.syncMs) && !losesEntries(p)
    // A slow leader still commits, and a member in backoff may not.
    if (isBackingOff(s, p) && !isHung(s, s.syncMs)) return false
    if (isSlow) return isMuchSlower(s, s.syncMs, latencyMs(s, p))
    return isHealthy(s, p) && !losesEntries(p) && !isUnfitUnlikeLeader(s, p)
  })
  const fastestMs = Math.min(...eligible.map(p => p.syncMs))
  const best = narrow(
    eligible,
    p => !isUnfitUnlikeLeader(s, p),
    p => !isBackingOff(s, p),
    p => !isMuchSlower(s, p.syncMs, fastestMs)
  )
  return nextTarget(role, best)
}

/** Transfers leadership away from a node whose storage or link is degraded (R-D9, R-T4). */
export function transferIfDegraded(s: RaftState, role: LeaderRole): void {
  if (role.transfer !== null || s.nowTick < role.transferRetryTick) return
  const p = replacement(s, role)
  if (p === undefined) return
  role.lastTransferTarget = p.id
  if (!isFaulty(s) && !isBottleneck(s, role)) {
    s.report(
      'warn',
      `LMQ1020: this node's link is congested or loses entries: transferring leadership to ${p.id}`
    )
    begin(s, role, p, 'congested')
    return
  }
  const cause = isFaulty(s) ? '' : ` (${s.syncMs} ms for a sync)`
  s.report(
    'warn',
    `LMQ1020: this node's storage is degraded${cause}: transferring leadership to ${p.id}`
  )
  begin(s, role, p, 'degraded')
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
 * Transfers leadership once a better leader has been available for a while. Members change their
 * ranks one after another, and that must not trigger a transfer.
 */
function checkForBetterLeader(s: RaftState, role: LeaderRole, elapsedTicks: number): void {
  const better = role.ready ? betterLeader(s, role) : null
  if (better === null) {
    role.preferredFitTicks = 0
    return
  }
  role.preferredFitTicks += elapsedTicks
  if (role.preferredFitTicks < s.ticks.preferredFit) return
  role.preferredFitTicks = 0
  const { unfit = 'this node is unfit', limited = 'this node is limited' } =
    s.options.rankReasons ?? {}
  if (ranks(s, Rank.unfit) && ranks(better, Rank.fit))
    s.report('warn', `LMQ1021: ${unfit}: transferring leadership to ${better.id}`)
  else if (ranks(s, Rank.limited) && !ranks(better, Rank.limited)) {
    role.lastTransferTarget = better.id
    s.report('info', `${limited}: transferring leadership to ${better.id}`)
  } else s.report('info', `transferring leadership to the preferred leader ${better.id}`)
  begin(s, role, better, 'better')
}

/**
 * Returns the follower that should lead instead of this node: a fit one if this node is unfit
 * (R-E12), else one that is not limited if this node is (R-H8), else the preferred leader. Returns
 * null if there is none. No criterion undoes an earlier one, so leadership converges.
 */
function betterLeader(s: RaftState, role: LeaderRole): Progress | null {
  const isPrompt = (p: Progress): boolean =>
    !isBackingOff(s, p) && !isMuchSlower(s, latencyMs(s, p), s.syncMs)
  const isPreferred = ({ id }: Progress): boolean => id === s.preferredLeaderId
  const followers = eligibleFollowers(s, role)
  if (ranks(s, Rank.unfit)) {
    const fit = followers.filter(p => ranks(p, Rank.fit))
    if (fit.length > 0) return narrow(fit, isPrompt, isPreferred)[0]!
  }
  const eligible = followers.filter(isPrompt)
  const preferred = eligible.find(isPreferred)
  if (ranks(s, Rank.limited)) {
    const unlimited = eligible.filter(p => !ranks(p, Rank.limited) && !isUnfitUnlikeLeader(s, p))
    if (unlimited.length > 0) return nextTarget(role, unlimited)!
  } else if (preferred !== undefined && ranks(preferred, Rank.limited)) return null
  if (preferred === undefined || s.backoff.isUnstable(s.nowTick)) return null
  return isUnfitUnlikeLeader(s, preferred) ? null : preferred
}

/**
 * Returns the preferred leader if it is healthy, else the follower with the longest log; ties go to
 * the smaller id. An unfit one comes last, and before it a limited one.
 */
function bestPeer(s: RaftState, role: LeaderRole): Progress | null {
  const available = [...role.progress.values()].filter(
    p => p.voter && isAvailable(s, p) && !p.lacksState
  )
  let best: Progress | null = null
  for (const p of narrow(
    available,
    p => isHealthy(s, p),
    p => !isBackingOff(s, p)
  )) {
    if (p.id === s.preferredLeaderId && canServeAllRequests(s, p) && !isUnfitUnlikeLeader(s, p))
      return p
    if (best === null || isBetter(s, p, best)) best = p
  }
  return best
}

/** Whether the follower could serve without limits at once. */
function canServeAllRequests(s: RaftState, p: Progress): boolean {
  return !ranks(p, Rank.limited) && isCaughtUp(s, p)
}

function isBetter(s: RaftState, p: Progress, than: Progress): boolean {
  const isUnfit = isUnfitUnlikeLeader(s, p)
  if (isUnfit !== isUnfitUnlikeLeader(s, than)) return !isUnfit
  if (canServeAllRequests(s, p) !== canServeAllRequests(s, than)) return canServeAllRequests(s, p)
  if (p.matchIndex !== than.matchIndex) return p.matchIndex > than.matchIndex
  return p.id < than.id
}
