import type { Raft } from '../core/index.ts'
import type { MemberStatus, PeerStatus } from '../types.ts'

/** Returns what keeps this node's group from electing a leader, or from bootstrapping. */
export function obstacleOf(
  { recovering, damaged }: Raft,
  selfId: string,
  members: readonly MemberStatus[],
  peers: readonly PeerStatus[]
): string | null {
  return leaderlessReason(members, recovering || damaged ? selfId : null) ?? bootstrapProblem(peers)
}

/**
 * Returns why there is no leader, as far as a member can see; null if it knows no group.
 * `recoveringId` is its own id if it may have lost entries, and so waits for all voters (R-D6w).
 */
export function leaderlessReason(
  members: readonly MemberStatus[],
  recoveringId: string | null = null
): string | null {
  const voters = members.filter(({ role }) => role === 'voter')
  if (voters.length === 0) return null
  const missing = voters.filter(({ connected }) => !connected)
  const needed = (voters.length >> 1) + 1
  if (voters.length - missing.length >= needed) {
    if (recoveringId === null || missing.length === 0) return 'an election is in progress'
    const ids = missing.map(({ id }) => id).join(',')
    return `${recoveringId} may have lost entries, and does not vote without ${ids}: start it. If it is lost for good, run mqadmin raftForceRecover -i ${ids} on each recovering member, which gives up the messages that only ${ids} has`
  }
  const reasons = missing.map(({ id, uid, problem }) =>
    members.some(other => other.id === id && other.uid !== uid && other.connected)
      ? `${id} has a new disk, which cannot vote until a leader promotes it`
      : `${id} is not connected${problem === null ? '' : ` (${problem})`}`
  )
  return `${needed} of ${voters.length} voters are needed: ${reasons.join('; ')}`
}

/** Returns the rejections that prevent a group from bootstrapping, or null if there are none. */
function bootstrapProblem(peers: readonly PeerStatus[]): string | null {
  const rejected = peers.filter(({ problem }) => problem !== null)
  return rejected.map(({ id, problem }) => `${id} is not connected (${problem})`).join('; ') || null
}

/** Returns what prevents a node from participating fully in the group, or null if nothing does. */
export function impairmentOf({ damaged, recovering, lacksState }: Raft): string | null {
  if (lacksState) return 'without its state, waits for a snapshot'
  if (damaged) return 'damaged'
  return recovering ? 'recovering' : null
}
