import type { Progress } from './progress.ts'
import { progressOf } from './quorum.ts'
import type { RaftState } from './state.ts'
import type { NodeId, SnapshotFacts } from './types.ts'

/**
 * The leader's side of snapshots, for followers whose next entry was trimmed here: preparing,
 * offering and retrying (R-S).
 */

/**
 * Requests a snapshot, because the follower's next entry was trimmed here. Heartbeats continue, so
 * that it does not campaign.
 */
export function becomeSnapshot(s: RaftState, p: Progress, neededIndex: number): void {
  s.report(
    'warn',
    `LMQ1009: ${p.id} needs entries from ${neededIndex} on, but the log starts at ${s.log.firstSentIndex}: sending a snapshot`
  )
  p.becomeSnapshot(s.log.firstSentIndex)
  s.emit({ kind: 'offerSnapshot', peer: p.id })
}

export function snapshotReady(s: RaftState, peer: NodeId, snapshot: SnapshotFacts): void {
  const p = awaitingSnapshot(s, peer)
  if (p === null) return
  p.snapshot = snapshot
  sendOffer(s, p)
}

export function snapshotFailed(s: RaftState, peer: NodeId, reason: string): void {
  const p = awaitingSnapshot(s, peer)
  if (p === null) return
  s.report('warn', `LMQ1010: no snapshot for ${peer} yet: ${reason}`)
  retryOffer(s, p, `the leader has no snapshot, because ${reason}`)
}

/** Schedules the next snapshot for a follower. `problem` is why the last one failed, or null. */
export function retryOffer(s: RaftState, p: Progress, problem: string | null): void {
  p.snapshotProblem = problem
  p.snapshot = null
  // The trims of a full disk are periodic too. A snapshot that is made during one loses its first
  // segment, and without jitter so would every later one.
  p.offerTicks = s.random.between(Math.ceil(s.ticks.offerRetry / 2), s.ticks.offerRetry)
}

/**
 * Handles a follower that lost its state database and has trimmed the entries needed to rebuild it.
 * Its log is intact, so it keeps accepting entries, acknowledging and voting in the meantime.
 */
export function updateLacksState(s: RaftState, p: Progress, lacksState: boolean): void {
  if (p.lacksState === lacksState) return
  p.lacksState = lacksState
  if (!lacksState || p.state === 'snapshot') return
  s.report(
    'warn',
    `LMQ1011: ${p.id} has lost the state that its log begins with: sending a snapshot`
  )
  p.snapshot = null
  p.offerTicks = 0
  s.emit({ kind: 'offerSnapshot', peer: p.id })
}

/**
 * Handles a follower that has no space for the entry that would trim its log, or for that trim's
 * checkpoint. An offer tells it what it may delete (R-S2).
 */
export function updateLacksSpace(s: RaftState, p: Progress, lacksSpace: boolean): void {
  if (lacksSpace && !p.awaitsSnapshot) {
    p.snapshot = null
    // A trim that is under way is cheaper.
    p.offerTicks = s.ticks.offerRetry
  }
  p.lacksSpace = lacksSpace
}

/** Returns the peer's progress if it waits for a snapshot from this leader. */
export function awaitingSnapshot(s: RaftState, peer: NodeId): Progress | null {
  if (s.role.kind !== 'leader') return null
  const p = progressOf(s, s.role, peer)
  return p?.awaitsSnapshot === true ? p : null
}

function sendOffer(s: RaftState, p: Progress): void {
  if (p.snapshot === null) return
  p.offerTicks = s.ticks.offer
  if (!p.linked) return
  s.send(p.id, {
    type: 'snapshotOffer',
    term: s.term,
    leaderId: s.selfId,
    ...p.snapshot
  })
}

/** Repeats lost offers, and retries snapshots that could not be created. */
export function snapshotTick(s: RaftState, p: Progress, count: number): void {
  if (p.state === 'replicate' && !p.lacksState && p.lastMatch < s.log.firstSentIndex - 1) {
    // No node can repair its damaged entry, because all others have trimmed it. Its log may have
    // been complete before the damage.
    p.stuckTicks += count
    if (p.stuckTicks >= s.ticks.offer) becomeSnapshot(s, p, p.lastMatch + 1)
    return
  }
  p.stuckTicks = 0
  if (!p.awaitsSnapshot || !p.linked || p.offerTicks <= 0) return
  p.offerTicks -= count
  if (p.offerTicks > 0) return
  // The driver knows whether the earlier snapshot is still usable.
  p.offerTicks = 0
  s.emit({ kind: 'offerSnapshot', peer: p.id })
}
