import { Progress } from './progress.ts'
import type { JoinRequest, LeaderRole, RaftState } from './state.ts'
import type { HelloFacts, Member, NodeId } from './types.ts'

/** The leader's bookkeeping of members, join requests and an operator's pending change. */

const JOIN_REQUESTS_MAX = 64

/**
 * Records the join request of a non-member that sent a Hello. The leader may add it, automatically
 * or on request.
 */
export function recordJoinRequest(
  s: RaftState,
  id: NodeId,
  facts: Omit<JoinRequest, 'ticksAgo'>
): void {
  s.joinRequests.delete(id)
  s.joinRequests.set(id, { ...facts, ticksAgo: 0 })
  if (s.joinRequests.size <= JOIN_REQUESTS_MAX) return
  for (const oldest of s.joinRequests.keys()) {
    s.joinRequests.delete(oldest)
    return
  }
}

export function ageJoinRequests(s: RaftState, count: number): void {
  if (s.joinRequests.size === 0) return
  for (const [id, joinRequest] of s.joinRequests) {
    joinRequest.ticksAgo += count
    if (joinRequest.ticksAgo >= s.ticks.joinRequest) s.joinRequests.delete(id)
  }
}

/**
 * Whether a connection that began with this Hello may stay open under the current configuration.
 */
export function keepsConnection(s: RaftState, hello: ConnectionFacts): boolean {
  const { configuration } = s
  if (configuration === null || s.onlyBootstrapped || s.hasOtherBootstrap(hello.clusterId))
    return true
  if (hello.configurationVersion > configuration.version && s.role.kind !== 'leader') return true
  return s.mayBeMember(hello.nodeId, hello.nodeUid)
}

export type ConnectionFacts = Pick<
  HelloFacts,
  'nodeId' | 'nodeUid' | 'clusterId' | 'configurationVersion'
>

/**
 * Adapts the followers to the leader's new configuration: adds new members and drops removed ones.
 */
export function syncProgressWithMembers(s: RaftState, role: LeaderRole): void {
  const present = new Set<string>()
  for (const member of s.configuration?.members ?? []) {
    if (member.id === s.selfId) continue
    present.add(member.uid)
    s.joinRequests.delete(member.id)
    const known = role.progress.get(member.uid)
    if (known === undefined) role.progress.set(member.uid, newProgress(s, member))
    else known.voter = member.role === 'voter'
  }
  for (const uid of role.progress.keys()) if (!present.has(uid)) role.progress.delete(uid)
}

export function newProgress(s: RaftState, member: Member): Progress {
  const p = new Progress(member, s.log.lastIndex + 1)
  const link = s.links.get(member.id)
  p.linked = link?.linked === true && link.uid === member.uid
  p.incarnation = link?.incarnation ?? 0
  return p
}

/** Responds to the operator once the change is committed. */
export function changeCommitted(s: RaftState, role: LeaderRole): void {
  const { change } = role
  if (change === null || s.commitIndex < change.index) return
  role.change = null
  const { requestId, text } = change
  const { leaderId } = s
  s.emit({ kind: 'membershipEnded', requestId, refusal: null, text, leaderId })
}

/** Responds to the operator when leadership ends before the change is committed. */
export function failPendingChange(s: RaftState, role: LeaderRole): void {
  if (role.change === null) return
  const { requestId } = role.change
  role.change = null
  s.emit({
    kind: 'membershipEnded',
    requestId,
    refusal: 'lost',
    text: 'leadership ended before the change was committed, so it may still take effect: check mqadmin raftStatus before you retry',
    leaderId: null
  })
}
